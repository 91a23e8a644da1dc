// SPDX-License-Identifier: Apache-2.0
import com.sun.tools.attach.VirtualMachine;
import javax.management.ObjectName;
import javax.management.remote.JMXConnectorFactory;
import javax.management.remote.JMXServiceURL;

/** {@code MeterCount PID MBEAN} prints the count of one of a broker's meters. */
public final class MeterCount {
    public static void main(String[] args) throws Exception {
        var address = new JMXServiceURL(VirtualMachine.attach(args[0]).startLocalManagementAgent());
        try (var connector = JMXConnectorFactory.connect(address)) {
            System.out.print(connector.getMBeanServerConnection().getAttribute(new ObjectName(args[1]), "Count"));
        }
    }
}
