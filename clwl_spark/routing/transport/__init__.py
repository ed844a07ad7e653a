"""Stage 4: move messages to the task that routes them, and sort them in bounded memory."""
