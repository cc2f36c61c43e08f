"""Everything that the engine uses of this package."""

from mynode.sql.ranges.exclusion import check_operators as check_operators
from mynode.sql.ranges.exclusion import exclusion_index as exclusion_index
from mynode.sql.ranges.exclusion import exclusion_text as exclusion_text
from mynode.sql.ranges.exclusion import without_overlaps as without_overlaps
from mynode.sql.ranges.search import search_for_ranges as search_for_ranges
