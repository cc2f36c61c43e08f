"""A `NumberSource` for tests without actors: the leader's keeper, whose reservations commit at once."""

from mynode.relation.number_keeper import NumberKeeper, Reservation


class LocalNumbers:
    def __init__(self, newest_view, commit):
        self._newest_view = newest_view
        self._commit = commit
        self.keeper = NumberKeeper(lambda _: None)

    def is_here(self):
        return True

    def take(self, counter, numbering, count):
        return self.keeper.take(counter, numbering, count)

    def ask(self, request):
        decided = self.keeper.decide(request, self._newest_view())
        if not isinstance(decided, Reservation):
            return decided
        self._commit(decided.transaction)
        return self.keeper.reserved(request, decided, self._newest_view().version)

    def give_back(self, returned):
        self.keeper.take_back(returned)
