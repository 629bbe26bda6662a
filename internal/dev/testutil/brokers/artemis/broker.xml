<configuration xmlns="urn:activemq">
  <core xmlns="urn:activemq:core">
    <name>artemis</name>
    <jmx-management-enabled>false</jmx-management-enabled>
    <critical-analyzer>false</critical-analyzer>
    <max-disk-usage>-1</max-disk-usage>

    <!-- No test cuts the power, so the journal need not wait for the disk. -->
    <journal-type>NIO</journal-type>
    <journal-datasync>false</journal-datasync>
    <journal-buffer-timeout>100000</journal-buffer-timeout>
    <journal-pool-files>10</journal-pool-files>
    <journal-file-size>2M</journal-file-size>

    <acceptors>
      <acceptor name="amqp">tcp://${acceptor}?protocols=${protocols:AMQP}</acceptor>
    </acceptors>

    <security-settings>
      <security-setting match="#">
        <permission type="createAddress" roles="all"/>
        <permission type="deleteAddress" roles="all"/>
        <permission type="createDurableQueue" roles="all"/>
        <permission type="deleteDurableQueue" roles="all"/>
        <permission type="createNonDurableQueue" roles="all"/>
        <permission type="deleteNonDurableQueue" roles="all"/>
        <permission type="send" roles="all"/>
        <permission type="consume" roles="all"/>
        <permission type="browse" roles="all"/>
        <permission type="manage" roles="all"/>
      </security-setting>
      <security-setting match="secret.#">
        <permission type="send" roles="nobody"/>
      </security-setting>
    </security-settings>

    <!-- Other addresses have the defaults: they are created on first use, and stay. -->
    <address-settings>
      <address-setting match="#">
        <auto-delete-queues>false</auto-delete-queues>
        <auto-delete-addresses>false</auto-delete-addresses>
      </address-setting>
      <address-setting match="app.#">
        <dead-letter-address>DLQ</dead-letter-address>
      </address-setting>
      <address-setting match="missing.#">
        <auto-create-queues>false</auto-create-queues>
        <auto-create-addresses>false</auto-create-addresses>
      </address-setting>
      <address-setting match="small.#">
        <max-size-messages>1</max-size-messages>
        <address-full-policy>FAIL</address-full-policy>
      </address-setting>
    </address-settings>

    <addresses>
      <address name="DLQ">
        <anycast><queue name="DLQ"/></anycast>
      </address>
      <!-- The tests' queues. -->
      <address name="secret.plans">
        <anycast><queue name="secret.plans"/></anycast>
      </address>
      <address name="orders">
        <anycast><queue name="orders"/></anycast>
      </address>
      <!-- End of the tests' queues. -->
    </addresses>
  </core>
</configuration>
