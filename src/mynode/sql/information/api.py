"""Everything that the engine uses of this package."""

from mynode.sql.information.access_items import AS_ACCESS_ITEM as AS_ACCESS_ITEM
from mynode.sql.information.access_items import access_item as access_item
