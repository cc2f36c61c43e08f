"""Everything that the engine uses of this package."""

from mynode.sql.text_search.objects import cast_function as cast_function
from mynode.sql.text_search.objects import full_name as full_name
from mynode.sql.text_search.objects import object_named as object_named
from mynode.sql.text_search.objects import with_objects as with_objects
from mynode.sql.text_search.triggers import vector_updater as vector_updater
