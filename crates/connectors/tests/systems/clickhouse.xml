<!-- Debian's ClickHouse server. Version 18.16 has no grants: it can only restrict a user to databases and kinds of statements. -->
<yandex>
  <logger><console>1</console><level>warning</level></logger>
  <listen_host>127.0.0.1</listen_host>
  <http_port>@PORT@</http_port>
  <path>@DIRECTORY@/</path>
  <timezone>UTC</timezone>
  <mark_cache_size>5368709120</mark_cache_size>
  <profiles>
    <default/>
    <no_ddl><allow_ddl>0</allow_ddl></no_ddl>
    <read_only><readonly>2</readonly></read_only>
  </profiles>
  <quotas><default/></quotas>
  <users>
    <admin>
      <password>sharp &amp; short</password>
      <networks><ip>127.0.0.1</ip></networks>
      <profile>default</profile>
      <quota>default</quota>
      <allow_databases><database>default</database></allow_databases>
    </admin>
    <shop>
      <password>sharp &amp; short</password>
      <networks><ip>127.0.0.1</ip></networks>
      <profile>no_ddl</profile>
      <quota>default</quota>
      <allow_databases><database>default</database></allow_databases>
    </shop>
    <reader>
      <password>sharp &amp; short</password>
      <networks><ip>127.0.0.1</ip></networks>
      <profile>read_only</profile>
      <quota>default</quota>
      <allow_databases><database>default</database></allow_databases>
    </reader>
  </users>
</yandex>
