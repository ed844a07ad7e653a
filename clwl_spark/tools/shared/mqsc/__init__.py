"""The MQSC interpreter that reviews, what-ifs and suggested fixes share."""
