"""The event loop's side of a process: waits for sockets, and runs what they cause without a task switch."""
