"""What earlier loads have stored: their contents, their feeds and their sequence numbers.

It reads `loads` and `messages`, so that the other steps know what is new. Start with `contents`.
`numbering` also gives the new puts their put_seq, and renumbers the stored ones that arrived late.
"""
