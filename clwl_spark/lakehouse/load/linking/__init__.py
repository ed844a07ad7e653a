"""Link the recorded puts of receiving channels to their messages. Source: SEMANTICS 15.

It takes a load's traced puts and the stored ones that they can belong to, so that a message which
several queue managers have recorded is stored once. It corrects the stored rows whose links change.
Start with `link`. `handles` joins puts to the MQOPENs of other loads, and `precedence` lets MQ's
record of a put replace the row from a user's table.
"""
