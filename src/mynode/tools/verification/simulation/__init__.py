"""`mynode simulate`: real nodes in one process and in virtual time, with a network and disks in memory."""
