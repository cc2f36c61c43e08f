"""Everything that the engine uses of this package."""

from mynode.sql.sql_json.binding import bind_call as bind_call
from mynode.sql.sql_json.binding import bind_table as bind_table
from mynode.sql.sql_json.constructors import bind_aggregate as bind_aggregate
from mynode.sql.sql_json.printing import call_text as call_text
from mynode.sql.sql_json.printing import test_text as test_text
from mynode.sql.sql_json.syntax import parse_arguments as parse_arguments
from mynode.sql.sql_json.syntax import parse_test as parse_test
