# A node that is alone, with one copy of each sample. For a cluster, change this before the first start: each node gets a
# node_id of its own, all get the same `peers`, and replication_factor goes. `quorate config example` explains every key.
node_id: 1
replication_factor: 1
