"""Everything that the engine uses of this package, through `binding.late`."""

from mynode.sql.held_queries.dependents import drop_broken as drop_broken
from mynode.sql.held_queries.dependents import watched as watched
