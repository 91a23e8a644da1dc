// SPDX-License-Identifier: Apache-2.0
package io.walbridge.simulator.rewrite;

import io.walbridge.agent.broker.BrokerLifecycle;

import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.lang.reflect.Field;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.ArrayList;
import java.util.List;

/** Runs the agent's own installation code, which expects one broker per JVM, once for the JVM and once for each broker. */
public final class WalbridgeAgent {
    /** The agent selects its hooks from the broker's command line. This selects all, and each broker's settings enable some. */
    private static final String COMMAND = "kafka.Kafka /dev/null";

    private WalbridgeAgent() {}

    /** Returns the transformer that the agent would add to a broker's JVM. */
    static ClassFileTransformer newTransformer() throws ReflectiveOperationException {
        List<ClassFileTransformer> added = new ArrayList<>();
        InvocationHandler addTransformer = (proxy, method, arguments) -> added.add((ClassFileTransformer) arguments[0]);
        Object jvm = Proxy.newProxyInstance(WalbridgeAgent.class.getClassLoader(), new Class<?>[] {Instrumentation.class},
                addTransformer);
        Method install = Class.forName("io.walbridge.agent.AgentLifecycle")
                .getDeclaredMethod("install", Instrumentation.class, String.class);
        install.setAccessible(true);
        install.invoke(null, jvm, COMMAND);
        return added.get(0);
    }

    /** Returns the object that starts and stops the agent on one broker. */
    public static BrokerLifecycle newLifecycle() throws ReflectiveOperationException {
        ClassFileTransformer transformer = newTransformer();
        Field lifecycle = transformer.getClass().getDeclaredField("lifecycle");
        lifecycle.setAccessible(true);
        return (BrokerLifecycle) lifecycle.get(transformer);
    }
}
