// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.broker;

import static io.walbridge.agent.hook.KafkaNames.KAFKA_APIS;

import io.walbridge.agent.hook.HookMismatchException;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.resource.Resource;
import org.apache.kafka.common.resource.ResourceType;

import java.lang.invoke.MethodHandle;

/**
 * Adds the broker's authorizer to {@link Requests}. A feature that uses this class must include {@link
 * BrokerAdvice#APIS_CREATED} in its advice. Thread-safe.
 */
public final class AuthorizedRequests extends Requests {
    /** The number of resources that one authorization stands for in Kafka's audit log. */
    private static final int RESOURCE_COUNT = 1;

    /** The broker's KafkaApis, which owns the authorizer. It is set before the broker accepts connections. */
    private static volatile Object kafkaApis;

    // AuthHelper moved in Kafka 4.4.
    private final Class<?> authHelperType = type("kafka.server.AuthHelper", "org.apache.kafka.server.AuthHelper");
    private final MethodHandle authHelper = method(type(KAFKA_APIS), "authHelper", authHelperType);
    private final MethodHandle authorize = method(authHelperType, "authorize", boolean.class, contextType,
            type("org.apache.kafka.common.acl.AclOperation"), type("org.apache.kafka.common.resource.ResourceType"),
            String.class, boolean.class, boolean.class, int.class);

    /** @throws HookMismatchException naming the first hook that is not as expected */
    public AuthorizedRequests(ClassLoader loader) throws HookMismatchException {
        super(loader);
    }

    /** Called by {@link BrokerAdvice}, after the constructor of KafkaApis. */
    public static void apisCreated(Object apis) {
        kafkaApis = apis;
    }

    /** Returns the broker's KafkaApis, or null before the broker has created it. */
    public static Object kafkaApis() {
        return kafkaApis;
    }

    /**
     * Whether the request's principal may apply an operation to the cluster.
     *
     * @param isLogged whether the authorizer writes its decision to the audit log
     */
    public boolean isAuthorized(Object request, AclOperation operation, boolean isLogged) throws Throwable {
        Object helper = (Object) authHelper.invokeExact(kafkaApis);
        return (boolean) authorize.invokeExact(helper, (Object) context(request), (Object) operation,
                (Object) ResourceType.CLUSTER, (Object) Resource.CLUSTER_NAME, isLogged, isLogged, RESOURCE_COUNT);
    }
}
