"""Everything that the engine uses of this package, through `binding.late`."""

from mynode.sql.routines.activation import with_routines as with_routines
from mynode.sql.routines.aggregates import bind_aggregate as bind_aggregate
from mynode.sql.routines.aggregates import names_aggregate as names_aggregate
from mynode.sql.routines.catalog_tables import FILLINGS as FILLINGS
from mynode.sql.routines.catalog_tables import described as described
from mynode.sql.routines.catalog_tables import is_visible_routine as is_visible_routine
from mynode.sql.routines.catalog_tables import routine_oid as routine_oid
from mynode.sql.routines.changes import cascade as cascade
from mynode.sql.routines.changes import change as change
from mynode.sql.routines.data_types import restricting as restricting
from mynode.sql.routines.definitions import named_in_grant as named_in_grant
from mynode.sql.routines.dependents import with_dependents as with_dependents
from mynode.sql.routines.indexed import binding_index as binding_index
from mynode.sql.routines.indexed import sandbox_of as sandbox_of
from mynode.sql.routines.indexed import with_copies as with_copies
from mynode.sql.routines.indexed import with_rebuilt_indexes as with_rebuilt_indexes
from mynode.sql.routines.resolution import bind_call as bind_call
from mynode.sql.routines.resolution import is_visible as is_visible
from mynode.sql.routines.resolution import with_columns as with_columns
from mynode.sql.routines.statements import plan_statement as plan_statement
from mynode.sql.routines.triggers import Firing as Firing
from mynode.sql.routines.triggers import truncate as truncate
from mynode.sql.routines.views import rows_of_view as rows_of_view
