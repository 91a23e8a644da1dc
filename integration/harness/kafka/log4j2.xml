<?xml version="1.0" encoding="UTF-8"?>
<!-- No shutdown hook: what a broker says while it stops is wanted too. -->
<Configuration status="WARN" shutdownHook="disable">
  <Appenders>
    <Console name="stdout">
      <PatternLayout pattern="%d{ISO8601} %-5p %c: %m%n"/>
    </Console>
  </Appenders>
  <Loggers>
    <Root level="INFO">
      <AppenderRef ref="stdout"/>
    </Root>
    <!-- A listing of every property, each time that a component starts. -->
    <Logger name="org.apache.kafka.common.config.AbstractConfig" level="WARN"/>
    <Logger name="kafka.server.KafkaConfig" level="WARN"/>
    <Logger name="org.apache.kafka.common.config.logger.ConfigLogger" level="WARN"/>
  </Loggers>
</Configuration>
