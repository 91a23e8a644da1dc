// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.config;

import static io.walbridge.agent.hook.KafkaClass.named;

import io.walbridge.agent.hook.HookModule;
import io.walbridge.agent.hook.KafkaClass;
import io.walbridge.agent.hook.WovenMethod;
import net.bytebuddy.asm.Advice;
import net.bytebuddy.implementation.bytecode.assign.Assigner;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.DescribeConfigsResponseData.DescribeConfigsResourceResult;

import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.Supplier;

/** The advice for {@link ConfigEvents}, on brokers and controllers. No feature depends on it. */
public final class ConfigAdvice {
    private static final KafkaClass CONFIG_HELPER = named("kafka.server.ConfigHelper");

    public static final HookModule MODULE = new HookModule("the validation of its configuration",
            "io.walbridge.agent.config.ConfigEvents", List.of(
            // A node starts.
            new WovenMethod(named("kafka.server.KafkaRaftServer").member("<init>"), Starting.class),
            // Kafka defines the settings of topics.
            new WovenMethod(named("org.apache.kafka.storage.internals.log.LogConfig").member("<clinit>"), Defined.class),
            // A client describes a configuration.
            new WovenMethod(named("kafka.server.KafkaConfig$").member("configType"), FindingType.class),
            new WovenMethod(CONFIG_HELPER.member("createBrokerConfigEntry"), BrokerConfigDescribed.class),
            new WovenMethod(CONFIG_HELPER.member("createTopicConfigEntry"), TopicConfigDescribed.class),
            // A broker or a controller validates a change.
            new WovenMethod(named("kafka.server.ConfigAdminManager").member("validateBrokerConfigChange"), Altering.class),
            new WovenMethod(named("kafka.server.ControllerConfigurationValidator").member("validate"), Validating.class)));

    private static volatile Supplier<BrokerKeys> keys;
    private static volatile Consumer<Map<String, ?>> staticCheck;

    private ConfigAdvice() {}

    /**
     * Sets the source of the agent's broker properties. It is a supplier because the definitions use Kafka's classes, which premain
     * must not load. The supplier is called on any thread, but never from a transformer.
     *
     * @param check throws a ConfigException if a broker's static properties are wrong
     */
    public static void setKeys(Supplier<BrokerKeys> source, Consumer<Map<String, ?>> check) {
        keys = source;
        staticCheck = check;
    }

    static BrokerKeys keys() {
        return keys.get();
    }

    static void checkStatic(Map<String, ?> properties) {
        staticCheck.accept(properties);
    }

    /** Stops a broker with a wrong static property, by throwing from the constructor of KafkaRaftServer before it opens any file. */
    static final class Starting {
        @Advice.OnMethodEnter(suppress = LinkageError.class)
        static void enter(@Advice.Argument(value = 0, typing = Assigner.Typing.DYNAMIC) AbstractConfig config) {
            ConfigEvents.starting(config);
        }
    }

    /** Adds the topic setting at the end of LogConfig's static initializer, before Kafka copies the definitions. */
    static final class Defined {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.FieldValue("CONFIG") ConfigDef settings) {
            ConfigEvents.topicConfigsDefined(settings);
        }
    }

    /** Makes KafkaConfig.configType return the type of Walbridge's properties. */
    static final class FindingType {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.Argument(0) String name,
                         @Advice.Return(readOnly = false, typing = Assigner.Typing.DYNAMIC) Object type)
                throws ReflectiveOperationException {
            type = ConfigEvents.type(name, type);
        }
    }

    /** Completes the result of ConfigHelper.createBrokerConfigEntry for Walbridge's properties. */
    static final class BrokerConfigDescribed {
        /** Makes Kafka add the synonyms, and returns whether the client has requested them. */
        @Advice.OnMethodEnter
        static boolean enter(@Advice.Argument(value = 1, readOnly = false) boolean includeSynonyms) {
            boolean isRequested = includeSynonyms;
            includeSynonyms = true;
            return isRequested;
        }

        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.Enter boolean includeSynonyms, @Advice.Argument(2) boolean includeDocumentation,
                         @Advice.Return DescribeConfigsResourceResult entry) {
            ConfigEvents.brokerConfigDescribed(entry, includeSynonyms, includeDocumentation);
        }
    }

    /** Completes the result of ConfigHelper.createTopicConfigEntry for the topic setting. */
    static final class TopicConfigDescribed {
        @Advice.OnMethodExit(suppress = Throwable.class)
        static void exit(@Advice.Return DescribeConfigsResourceResult entry) {
            ConfigEvents.topicConfigDescribed(entry);
        }
    }

    /**
     * Rejects an invalid change on a broker, by throwing from ConfigAdminManager.validateBrokerConfigChange. It suppresses
     * only a LinkageError, so that a broken agent does not block Kafka's own changes.
     */
    static final class Altering {
        @Advice.OnMethodEnter(suppress = LinkageError.class)
        static void enter(@Advice.Argument(0) Object resource) {
            ConfigEvents.altering(resource);
        }
    }

    /**
     * Rejects an invalid change on a controller, by throwing from ControllerConfigurationValidator.validate. Only one of its
     * two overloads has the maps.
     */
    static final class Validating {
        @Advice.OnMethodEnter(suppress = LinkageError.class)
        static void enter(@Advice.Argument(0) ConfigResource resource,
                          @Advice.Argument(value = 1, optional = true) Map<String, String> after,
                          @Advice.Argument(value = 2, optional = true) Map<String, String> before) {
            ConfigEvents.validating(resource, after, before);
        }
    }
}
