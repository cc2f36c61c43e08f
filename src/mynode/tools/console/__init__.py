"""The console: a web page that shows a cluster at work, and lets you break it if it runs on this machine."""
