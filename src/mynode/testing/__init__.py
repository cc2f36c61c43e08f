"""For the tests of programs that use MyNode: a throwaway database, and a cluster whose nodes can be made to fail."""
