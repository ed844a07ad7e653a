"""Find out why messages do not arrive, from any mix of evidence.

An *event* of an error log stands for all its entries with the same message ID and subject. Its
`values` are the fields of the latest entry, and its `order` is its time and its position in the
log.
"""
