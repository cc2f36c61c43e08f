"""Everything that the engine uses of this package, through `binding.late`."""

from mynode.sql.collations.binding import agreed as agreed
from mynode.sql.collations.binding import on_plain_texts as on_plain_texts
from mynode.sql.collations.binding import plain_rows as plain_rows
from mynode.sql.collations.binding import with_collation as with_collation
from mynode.sql.collations.objects import all_collations as all_collations
from mynode.sql.collations.objects import collated_as as collated_as
from mynode.sql.collations.objects import collation_of as collation_of
from mynode.sql.collations.objects import find_collation as find_collation
from mynode.sql.collations.objects import shown_name as shown_name
