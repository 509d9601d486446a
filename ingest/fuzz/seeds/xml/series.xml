<?xml version="1.0" encoding="UTF-8"?>
<metrics>
  <series name="free">
    <label name="host" value="Zürich &amp; &#x61;"/>
    <sample value="1234.5" timestamp="1700000000000"/>
  </series>
</metrics>
