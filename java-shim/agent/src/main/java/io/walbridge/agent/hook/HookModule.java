// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.hook;

import java.util.ArrayList;
import java.util.List;

/**
 * The advice of one feature. If one of its classes cannot be instrumented, the module is broken, and the feature's hooks
 * no longer resolve. Running with only some of them is unsafe.
 */
public final class HookModule {
    private final String title;
    private final String events;
    private final List<WovenMethod> methods;
    private volatile boolean broken;

    /**
     * @param title names the feature in messages
     * @param events the name of the class that the advice calls
     * @param methods matched by name only, because parameters that the advice does not use differ between versions
     */
    public HookModule(String title, String events, List<WovenMethod> methods) {
        this.title = title;
        this.events = events;
        this.methods = methods;
    }

    public List<WovenMethod> methods() {
        return methods;
    }

    /**
     * Returns the instrumented class, or the argument if the module has no advice for it or is broken. The JVM's own
     * classes pass through here, including those that implement lambdas, so it uses none until a class has matched.
     */
    public byte[] weave(ClassLoader loader, String name, byte[] classFile) {
        List<WovenMethod> own = methodsOf(name);
        if (own.isEmpty() || broken) {
            return classFile;
        }
        try {
            Class.forName(events); // Inside the advice, a failure to load it would be suppressed.
            return Weaver.weave(loader, name, classFile, own);
        } catch (ClassNotFoundException e) {
            broken = true;
            throw new NoClassDefFoundError(events);
        } catch (RuntimeException | Error e) {
            broken = true;
            throw e;
        }
    }

    List<WovenMethod> methodsOf(String type) {
        List<WovenMethod> own = new ArrayList<>();
        for (WovenMethod method : methods) {
            if (method.type().equals(type)) {
                own.add(method);
            }
        }
        return own;
    }

    public boolean isBroken() {
        return broken;
    }

    @Override
    public String toString() {
        return title;
    }
}
