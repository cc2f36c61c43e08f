"""Everything that the engine uses of this package."""

from mynode.sql.large_objects.access import change_grants as change_grants
from mynode.sql.large_objects.access import change_owned as change_owned
from mynode.sql.large_objects.access import change_owner as change_owner
from mynode.sql.large_objects.access import permitted as permitted
from mynode.sql.large_objects.access import plan_comment as plan_comment
from mynode.sql.large_objects.access import uses_of_role as uses_of_role
from mynode.sql.large_objects.catalog_tables import comment_on as comment_on
from mynode.sql.large_objects.catalog_tables import system_rows as system_rows
