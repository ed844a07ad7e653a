"""What all commands share: how options are declared, how a lake is opened, and the runner."""
