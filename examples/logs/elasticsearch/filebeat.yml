processors:
  # With an id, a line that is sent again is stored once.
  - add_id: ~
output.elasticsearch:
  hosts: ["http://127.0.0.1:7400/elasticsearch"]
  allow_older_versions: true
setup.template.enabled: false
setup.ilm.enabled: false
