// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.hook;

import java.lang.invoke.MethodHandle;
import java.lang.invoke.MethodHandles;
import java.lang.reflect.AccessibleObject;
import java.lang.reflect.Constructor;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.stream.Collectors;

/**
 * Finds members of Kafka's classes by name and exact signature. Handles take and return Object for every reference
 * type, since the agent compiles against no class of the broker. A subclass lists one feature's hooks as fields, so they
 * resolve completely or its constructor throws.
 */
public class HookResolver {
    private static final MethodHandles.Lookup LOOKUP = MethodHandles.lookup();

    private final ClassLoader loader;

    protected HookResolver(ClassLoader loader) {
        this.loader = loader;
    }

    /** Returns the first class that exists. Kafka moves classes between versions. */
    protected final Class<?> type(String... names) throws HookMismatchException {
        ClassNotFoundException missing = null;
        for (String name : names) {
            try {
                return Class.forName(name, false, loader);
            } catch (ClassNotFoundException e) {
                missing = e;
            }
        }
        throw new HookMismatchException("class " + String.join(" or ", names), missing);
    }

    /** Finds a declared or public inherited method whose return type is assignable to {@code result}. */
    protected final MethodHandle method(Class<?> owner, String name, Class<?> result, Class<?>... parameters)
            throws HookMismatchException {
        String hook = owner.getName() + "." + name + "(" + signature(parameters) + "): " + result.getTypeName();
        try {
            Method method = find(owner, name, parameters);
            if (!result.isAssignableFrom(method.getReturnType())) {
                throw new NoSuchMethodException("it returns " + method.getReturnType().getTypeName());
            }
            return erased(LOOKUP.unreflect(accessible(method)));
        } catch (ReflectiveOperationException | RuntimeException | LinkageError e) {
            throw new HookMismatchException(hook, e);
        }
    }

    /** Finds a public constructor. */
    protected final MethodHandle constructor(Class<?> owner, Class<?>... parameters) throws HookMismatchException {
        try {
            return erased(LOOKUP.unreflectConstructor(owner.getConstructor(parameters)));
        } catch (ReflectiveOperationException | RuntimeException | LinkageError e) {
            throw new HookMismatchException(owner.getName() + "(" + signature(parameters) + ")", e);
        }
    }

    /** Finds a record class. Kafka 4.3 moved them to an internal package. */
    protected final Class<?> recordType(String name) throws HookMismatchException {
        return type("org.apache.kafka.common.record.internal." + name, "org.apache.kafka.common.record." + name);
    }

    /** Finds the class of a partition's log. The order matters: Kafka 4.0 already has the new class, but with only static methods. */
    protected final Class<?> unifiedLogType() throws HookMismatchException {
        return type("kafka.log.UnifiedLog", "org.apache.kafka.storage.internals.log.UnifiedLog");
    }

    /** Finds a class of the request channel. Kafka 4.4 moved them. */
    protected final Class<?> networkType(String name) throws HookMismatchException {
        return type("kafka.network.RequestChannel$" + name, "org.apache.kafka.network." + name);
    }

    /** Checks that all of a module's methods exist and are instrumented. */
    protected final void woven(HookModule module) throws HookMismatchException {
        List<Class<?>> owners = new ArrayList<>();
        for (WovenMethod method : module.methods()) {
            owners.add(type(method.type())); // This loads, and therefore instruments, the class.
        }
        woven(module, owners.toArray(Class<?>[]::new));
    }

    /** Checks only the module's methods in these classes. Its others belong to other Kafka versions. */
    protected final void woven(HookModule module, Class<?>... owners) throws HookMismatchException {
        for (Class<?> owner : owners) {
            for (WovenMethod method : module.methodsOf(owner.getName())) {
                boolean isNamed = !method.name().startsWith("<"); // Skip constructors and static initializers.
                if (isNamed && !declares(owner, method.name())) {
                    throw new HookMismatchException(owner.getName() + "." + method.name(),
                            new NoSuchMethodException("no method has this name"));
                }
            }
        }
        module.checkIntact();
    }

    protected static boolean declares(Class<?> owner, String method) {
        return Arrays.stream(owner.getDeclaredMethods()).anyMatch(m -> m.getName().equals(method));
    }

    /** Checks that every constructor of the class has a parameter of the type. */
    protected final void constructorTaking(Class<?> owner, Class<?> parameter) throws HookMismatchException {
        for (Constructor<?> constructor : owner.getDeclaredConstructors()) {
            if (!List.of(constructor.getParameterTypes()).contains(parameter)) {
                throw new HookMismatchException(owner.getName() + "(…, " + parameter.getTypeName() + ", …)",
                        new NoSuchMethodException("found " + constructor));
            }
        }
    }

    /** Finds a field whose type is assignable to {@code type}. */
    protected final MethodHandle getter(Class<?> owner, String name, Class<?> type) throws HookMismatchException {
        return field(owner, name, type, LOOKUP::unreflectGetter);
    }

    /** Like {@link #getter}. The field may be final, but neither static nor a component of a record. */
    protected final MethodHandle setter(Class<?> owner, String name, Class<?> type) throws HookMismatchException {
        return field(owner, name, type, LOOKUP::unreflectSetter);
    }

    private interface FieldAccess {
        MethodHandle of(Field field) throws IllegalAccessException;
    }

    private static MethodHandle field(Class<?> owner, String name, Class<?> type, FieldAccess access)
            throws HookMismatchException {
        String hook = owner.getName() + "." + name + ": " + type.getTypeName();
        try {
            Field field = owner.getDeclaredField(name);
            if (!type.isAssignableFrom(field.getType())) {
                throw new NoSuchFieldException("its type is " + field.getType().getTypeName());
            }
            return erased(access.of(accessible(field)));
        } catch (ReflectiveOperationException | RuntimeException | LinkageError e) {
            throw new HookMismatchException(hook, e);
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
