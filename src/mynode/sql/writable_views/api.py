"""Everything that the engine uses of this package, through `binding.late`."""

from mynode.sql.writable_views.levels import check_option_allowed as check_option_allowed
from mynode.sql.writable_views.levels import writable_columns as writable_columns
from mynode.sql.writable_views.target import target_of as target_of
