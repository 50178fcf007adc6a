weights 2
