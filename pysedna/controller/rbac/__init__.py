"""The permissions that a manager needs, and the RBAC objects that grant them."""
