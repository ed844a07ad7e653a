"""Store a load's rows exactly once, and apply them to the puts of earlier loads.

It takes the rows that are left after `compare`, and stores them with a row in `loads`. Start with
`writing`. `frames` prepares the puts that stay in a DataFrame.
"""
