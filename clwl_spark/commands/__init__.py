"""One module for each command, which the command line, the Python API and the explorer all use.

A module has:

- an options class, whose fields declare the flags, and which rejects invalid values;
- `run(context, options)`, which prints nothing and returns a result. The result's `to_json()` is
  the command's `--json` document;
- `show(context, options, result)`, which yields the result's text;
- `main(common, options)`, the command line's entry point. Its docstring is the command's help.

`clwl --help` imports all of these modules, and must not load Spark, pandas or pyarrow. So each
function imports its analysis when it is called. `base` has what the commands share.
"""
