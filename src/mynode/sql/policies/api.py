"""Everything that the engine uses of this package."""

from mynode.sql.policies.catalog_tables import FILLINGS as FILLINGS
from mynode.sql.policies.catalog_tables import expression as expression
from mynode.sql.policies.conditions import guards as guards
from mynode.sql.policies.conditions import merged as merged
from mynode.sql.policies.conditions import visible as visible
from mynode.sql.policies.past import PastEngine as PastEngine
from mynode.sql.policies.statements import plan_statement as plan_statement
