// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.hook;

import java.util.ArrayList;
import java.util.List;

/**
 * The advice of one feature. If one of its classes cannot be instrumented, the module is broken, and the feature's hooks
 * no longer resolve: running with only a part of the advice would be unsafe. Thread-safe.
 */
public final class HookModule {
    private final String title;
    private final String eventsClass;
    private final List<WovenMethod> methods;
    /** Why a class could not be instrumented. It is null unless the module is broken. */
    private volatile Throwable failure;
    /** The name of the class that caused the failure. It is written before the failure. */
    private volatile String failedClass;

    /**
     * @param title names the feature in messages
     * @param eventsClass the name of the class that the advice calls
     * @param methods matched by name only, because parameters that the advice does not use differ between versions
     */
    public HookModule(String title, String eventsClass, List<WovenMethod> methods) {
        this.title = title;
        this.eventsClass = eventsClass;
        this.methods = methods;
    }

    public List<WovenMethod> methods() {
        return methods;
    }

    /**
     * Returns the instrumented class file, or the argument itself if the module has no advice for the class or is broken. If
     * it throws, the module is broken from then on.
     *
     * <p>It runs while the JVM loads a class, where the first use of a lambda could recurse into class loading. So it uses
     * none until a class has matched.
     */
    public byte[] weave(ClassLoader loader, String className, byte[] classFile) {
        List<WovenMethod> matching = methodsOf(className);
        if (matching.isEmpty() || failure != null) {
            return classFile;
        }
        try {
            loadEventsClass();
            return Weaver.weave(loader, className, classFile, matching);
        } catch (RuntimeException | Error e) {
            failedClass = className;
            failure = e;
            throw e;
        }
    }

    /** Loads the class now, because the advice would suppress a failure to load it, and silently do nothing. */
    private void loadEventsClass() {
        try {
            Class.forName(eventsClass);
        } catch (ClassNotFoundException e) {
            throw new NoClassDefFoundError(eventsClass);
        }
    }

    /** Returns the methods of one class that this module instruments. */
    private List<WovenMethod> methodsOf(String className) {
        List<WovenMethod> matching = new ArrayList<>();
        for (WovenMethod woven : methods) {
            if (woven.method().owner().names().contains(className)) {
                matching.add(woven);
            }
        }
        return matching;
    }

    /** @throws HookMismatchException if one of the module's classes has been loaded but could not be instrumented */
    void checkIntact() throws HookMismatchException {
        if (failure != null) {
            throw new HookMismatchException("for " + title + " in " + failedClass, failure);
        }
    }

    @Override
    public String toString() {
        return title;
    }
}
