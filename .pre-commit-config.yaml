# `make setup` first: the hooks use the tools of .venv, so that everyone has the same versions.
repos:
  - repo: local
    hooks:
      - { id: ruff-check, name: ruff check, entry: .venv/bin/ruff check --force-exclude, language: system, types_or: [python, pyi] }
      - { id: ruff-format, name: ruff format, entry: .venv/bin/ruff format --force-exclude, language: system, types_or: [python, pyi] }
      - { id: mypy, name: mypy, entry: .venv/bin/mypy, language: system, pass_filenames: false, files: '\.py$' }
      - { id: imports, name: imports go one way, entry: .venv/bin/lint-imports, language: system, pass_filenames: false, files: '\.py$' }
      - { id: packaging, name: lock answers pyproject, entry: .venv/bin/python -m pytest -q tests/spark/runtime/test_packaging.py, language: system, pass_filenames: false, files: '^(pyproject\.toml|requirements/.*|Makefile)$' }
      - { id: bare-ignores, name: every ignore names its rule, entry: '# (noqa|type: ignore)$', language: pygrep, types: [python] }
