"""What the engine calls in this package."""

from mynode.sql.information.access_items import AS_ACCESS_ITEM, access_item

__all__ = ["AS_ACCESS_ITEM", "access_item"]
