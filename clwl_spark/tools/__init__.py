"""A folder for each tool that answers a question about a topology or a lake.

A folder has the tool's options in `command.py`, its terminal text in `screen.py`, and its logic in
the other modules. `cli/command_list.py` lists the tools, and `cli/__init__.py` describes a command.
A tool may use another, without a cycle. `shared` has what several need, and imports none of them.
"""
