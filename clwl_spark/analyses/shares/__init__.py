"""Expected load: long-run shares, and the weights that give target shares."""
