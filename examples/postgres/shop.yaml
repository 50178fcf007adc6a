apiVersion: v1
kind: Secret
metadata:
  name: shop-password
stringData:
  password: change-this-password
---
apiVersion: example.com/v1
kind: PostgresRole
metadata:
  name: shop
spec:
  passwordSecret: shop-password
  connectionLimit: 20
---
apiVersion: example.com/v1
kind: PostgresDatabase
metadata:
  name: orders
spec:
  owner: shop
