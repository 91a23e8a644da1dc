// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import java.lang.invoke.MethodHandle;
import java.lang.invoke.MethodHandles;
import java.lang.reflect.AccessibleObject;
import java.lang.reflect.Constructor;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.List;
import java.util.stream.Collectors;

/**
 * Finds members of Kafka's classes by name and exact signature. Handles take and return Object for every reference
 * type, since the agent compiles against no class of the broker.
 */
class HookResolver {
    private static final MethodHandles.Lookup LOOKUP = MethodHandles.lookup();

    private final ClassLoader loader;
    private final boolean deferring;
    private HookMismatchException firstMismatch;

    HookResolver(ClassLoader loader) {
        this(loader, false);
    }

    private HookResolver(ClassLoader loader, boolean deferring) {
        this.loader = loader;
        this.deferring = deferring;
    }

    /**
     * Returns a resolver for members that only some features need. It returns null for a missing class, and for every
     * member from the first mismatch on. {@link #check} throws that mismatch.
     */
    final HookResolver deferring() {
        return new HookResolver(loader, true);
    }

    /** Throws the first mismatch of a {@link #deferring} resolver. */
    final void check() throws HookMismatchException {
        if (firstMismatch != null) {
            throw firstMismatch;
        }
    }

    private <T> T mismatch(String hook, Throwable cause) throws HookMismatchException {
        if (firstMismatch == null) {
            firstMismatch = new HookMismatchException(hook, cause);
        }
        if (!deferring) {
            check();
        }
        return null;
    }

    /** Returns the first class that exists. Kafka moves classes between versions. */
    final Class<?> type(String... names) throws HookMismatchException {
        ClassNotFoundException missing = null;
        for (String name : names) {
            try {
                return Class.forName(name, false, loader);
            } catch (ClassNotFoundException e) {
                missing = e;
            }
        }
        return mismatch("class " + String.join(" or ", names), missing);
    }

    /** Finds a declared or public inherited method whose return type is assignable to {@code result}. */
    final MethodHandle method(Class<?> owner, String name, Class<?> result, Class<?>... parameters)
            throws HookMismatchException {
        if (firstMismatch != null) {
            return null;
        }
        String hook = owner.getName() + "." + name + "(" + signature(parameters) + "): " + result.getTypeName();
        try {
            Method method = find(owner, name, parameters);
            if (!result.isAssignableFrom(method.getReturnType())) {
                throw new NoSuchMethodException("it returns " + method.getReturnType().getTypeName());
            }
            return erased(LOOKUP.unreflect(accessible(method)));
        } catch (ReflectiveOperationException | RuntimeException | LinkageError e) {
            return mismatch(hook, e);
        }
    }

    /** Finds a record class. Kafka 4.3 moved them to an internal package. */
    final Class<?> recordType(String name) throws HookMismatchException {
        return type("org.apache.kafka.common.record.internal." + name, "org.apache.kafka.common.record." + name);
    }

    /** Finds a class of the request channel. Kafka 4.4 moved them. */
    final Class<?> networkType(String name) throws HookMismatchException {
        return type("kafka.network.RequestChannel$" + name, "org.apache.kafka.network." + name);
    }

    /** Checks that the methods exist. This loads, and therefore instruments, their classes. */
    final void woven(List<WovenMethod> methods) throws HookMismatchException {
        for (WovenMethod woven : methods) {
            Class<?> owner = type(woven.type());
            boolean named = !woven.name().startsWith("<"); // Skip constructors and static initializers.
            if (named && !declares(owner, woven.name())) {
                throw new HookMismatchException(owner.getName() + "." + woven.name(),
                        new NoSuchMethodException("no method has this name"));
            }
        }
    }

    static boolean declares(Class<?> owner, String method) {
        return Arrays.stream(owner.getDeclaredMethods()).anyMatch(m -> m.getName().equals(method));
    }

    /** Checks that every constructor of the class has a parameter of the type. */
    final void constructorTaking(Class<?> owner, Class<?> parameter) throws HookMismatchException {
        for (Constructor<?> constructor : owner.getDeclaredConstructors()) {
            if (!List.of(constructor.getParameterTypes()).contains(parameter)) {
                throw new HookMismatchException(owner.getName() + "(…, " + parameter.getTypeName() + ", …)",
                        new NoSuchMethodException("found " + constructor));
            }
        }
    }

    /** Finds a field whose type is assignable to {@code type}. */
    final MethodHandle getter(Class<?> owner, String name, Class<?> type) throws HookMismatchException {
        if (firstMismatch != null) {
            return null;
        }
        String hook = owner.getName() + "." + name + ": " + type.getTypeName();
        try {
            Field field = owner.getDeclaredField(name);
            if (!type.isAssignableFrom(field.getType())) {
                throw new NoSuchFieldException("its type is " + field.getType().getTypeName());
            }
            return erased(LOOKUP.unreflectGetter(accessible(field)));
        } catch (ReflectiveOperationException | RuntimeException | LinkageError e) {
            return mismatch(hook, e);
        }
    }

    private static String signature(Class<?>... parameters) {
        return Arrays.stream(parameters).map(Class::getTypeName).collect(Collectors.joining(", "));
    }

    private static Method find(Class<?> owner, String name, Class<?>... parameters) throws NoSuchMethodException {
        try {
            return owner.getMethod(name, parameters);
        } catch (NoSuchMethodException e) {
            return owner.getDeclaredMethod(name, parameters);
        }
    }

    private static <T extends AccessibleObject> T accessible(T member) {
        member.setAccessible(true);
        return member;
    }

    private static MethodHandle erased(MethodHandle handle) {
        return handle.asType(handle.type().erase());
    }
}
