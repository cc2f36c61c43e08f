"""Everything that the engine uses of this package."""

from mynode.sql.inverted.classes import narrower as narrower
from mynode.sql.inverted.classes import term_finder as term_finder
from mynode.sql.inverted.conditions import search_for as search_for
from mynode.sql.inverted.scan import search_test as search_test
from mynode.sql.inverted.scan import searched as searched
