# Node 1 of three. On the other machines, change node_id and the two addresses below it, before the first start.
# `quorate config example` explains every key.
node_id: 1
http_listen: 10.0.0.1:7400
grpc_listen: 10.0.0.1:7401
certificates_dir: /etc/quorate/certificates
peers:                  # the same list on all three
  - id: 1
    grpc: 10.0.0.1:7401
  - id: 2
    grpc: 10.0.0.2:7401
  - id: 3
    grpc: 10.0.0.3:7401
