"""Find out why an object's messages changed route."""
