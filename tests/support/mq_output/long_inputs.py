"""Malformed configuration text that would make a careless parser quadratic or recursive.

Each function takes a number of repeats. The tests check what is read, and
`benchmarks/reader_growth.py` measures how the time grows.
"""

LONG_INPUTS = {
    "open quotes": lambda n: "DEF QL(A) DESCR(" + "('" * n,
    "open parentheses": lambda n: "DEF QL(" + "(" * 3 * n,
    "one word": lambda n: "X" * 5 * n,
    "continued lines": lambda n: "DEF QL(A) +\n" * n,
    "open namelist": lambda n: "AMQ8550I: x\n   NAMES(" + "A\n,B" * n,
    "open z/OS value": lambda n: "CSQM201I !Q X\n QUEUE(" + "A\n" * 3 * n,
    "cut REST replies": lambda n: '{"commandResponse"\n' * n,
    "nested lists": lambda n: "[" * 5 * n,
    "nested objects": lambda n: '{"a":' * 3 * n,
    "continued echoes": lambda n: "     1 : DEF QL(A) +\n" * n,
    "shell commands": lambda n: "runmqsc " * n,
    "nested parentheses": lambda n: "(" * 5 * n + ")" * 5 * n,
    "many words": lambda n: "A " * 5 * n + "(",
    "open attributes": lambda n: "AMQ8409I: x\n" + "   QUEUE(A" * 2 * n,
}
