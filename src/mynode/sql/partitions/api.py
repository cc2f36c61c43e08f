"""Everything that the engine uses of this package, through `binding.late`."""

from mynode.sql.partitions.alterations import check_not_in_key as check_not_in_key
from mynode.sql.partitions.alterations import with_partitions_altered as with_partitions_altered
from mynode.sql.partitions.catalog_tables import FILLINGS as FILLINGS
from mynode.sql.partitions.catalog_tables import amended as amended
from mynode.sql.partitions.catalog_tables import ancestors as ancestors
from mynode.sql.partitions.catalog_tables import described as described
from mynode.sql.partitions.catalog_tables import hashed as hashed
from mynode.sql.partitions.catalog_tables import tree as tree
from mynode.sql.partitions.changes import change as change
from mynode.sql.partitions.changes import insert_all as insert_all
from mynode.sql.partitions.changes import move_cascaded as move_cascaded
from mynode.sql.partitions.changes import within_bounds as within_bounds
from mynode.sql.partitions.definitions import check_attachment as check_attachment
from mynode.sql.partitions.definitions import check_index_attachment as check_index_attachment
from mynode.sql.partitions.definitions import with_key as with_key
from mynode.sql.partitions.definitions import written_out as written_out
from mynode.sql.partitions.inheritance import follow_triggers as follow_triggers
from mynode.sql.partitions.inheritance import names_below as names_below
from mynode.sql.partitions.references import TreeReference as TreeReference
from mynode.sql.partitions.references import referenced_leaves as referenced_leaves
from mynode.sql.partitions.scan import with_partition_scans as with_partition_scans
from mynode.sql.partitions.tree import node_of as node_of
from mynode.sql.partitions.tree import whole_tree as whole_tree
from mynode.sql.partitions.tree import with_partitions as with_partitions
