<?xml version="1.0" encoding="UTF-8"?>
<!-- The shutdown hook is disabled to keep the broker's shutdown messages. -->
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
    <!-- These log every property whenever a component starts. -->
    <Logger name="org.apache.kafka.common.config.AbstractConfig" level="WARN"/>
    <Logger name="kafka.server.KafkaConfig" level="WARN"/>
    <Logger name="org.apache.kafka.common.config.logger.ConfigLogger" level="WARN"/>
  </Loggers>
</Configuration>
