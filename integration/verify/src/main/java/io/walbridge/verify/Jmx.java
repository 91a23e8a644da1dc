// SPDX-License-Identifier: Apache-2.0
package io.walbridge.verify;

import com.sun.tools.attach.VirtualMachine;

import java.util.Map;
import java.util.TreeMap;
import javax.management.MBeanAttributeInfo;
import javax.management.MBeanServerConnection;
import javax.management.ObjectName;
import javax.management.remote.JMXConnector;
import javax.management.remote.JMXConnectorFactory;
import javax.management.remote.JMXServiceURL;

/** {@code Jmx PID MBEAN} prints the attributes of a broker's MBean as JSON. */
@SuppressWarnings("BanJNDI") // It connects only to the tests' own brokers.
public final class Jmx {
    private Jmx() {}

    public static void main(String[] args) throws Exception {
        VirtualMachine broker = VirtualMachine.attach(args[0]);
        try (JMXConnector connector =
                     JMXConnectorFactory.connect(new JMXServiceURL(broker.startLocalManagementAgent()))) {
            MBeanServerConnection server = connector.getMBeanServerConnection();
            ObjectName name = new ObjectName(args[1]);
            Map<String, Object> attributes = new TreeMap<>();
            for (MBeanAttributeInfo attribute : server.getMBeanInfo(name).getAttributes()) {
                attributes.put(attribute.getName(), server.getAttribute(name, attribute.getName()));
            }
            System.out.println(Json.encode(attributes));
        } finally {
            broker.detach();
        }
    }
}
