"""The parts from which actors are built, such as inboxes, deadlines and links. None of them is an actor."""
