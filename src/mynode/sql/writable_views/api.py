"""Everything that the engine uses of this package."""

from mynode.sql.writable_views.levels import check_option_allowed as check_option_allowed
from mynode.sql.writable_views.levels import possible_events as possible_events
from mynode.sql.writable_views.target import target_of as target_of
from mynode.sql.writable_views.target import target_of_merge as target_of_merge
