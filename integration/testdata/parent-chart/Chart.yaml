# An application's chart that uses Ostraka as a subchart. The tests copy the subchart into charts/.
apiVersion: v2
name: shop
version: 1.0.0
dependencies:
  - {name: ostraka, alias: objectStore, version: "*"}
