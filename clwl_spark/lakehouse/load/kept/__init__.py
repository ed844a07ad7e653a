"""The user's own columns, which a load keeps with the messages.

It takes the fields that --keep-columns names, and builds the column `kept_values` of `messages`. It
stores their types in `kept_columns`. Start with `columns`.
"""
