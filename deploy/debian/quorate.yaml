# A single node, without replication. For a cluster, change this before the first start: give each node its own node_id
# and the same `peers`, and remove replication_factor. `quorate config example` explains every key.
# To begin a new cluster after a first start, empty /var/lib/quorate and delete /etc/quorate/member.env.
node_id: 1
replication_factor: 1
