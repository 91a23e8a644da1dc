// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.hook;

import java.lang.invoke.MethodHandle;
import java.lang.invoke.MethodHandles;
import java.lang.reflect.Constructor;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.List;
import java.util.stream.Collectors;

/**
 * Finds members of Kafka's classes by name and exact signature. A subclass declares one feature's hooks as final fields, so
 * either all of them resolve, or its constructor throws.
 *
 * <p>The agent is compiled against no class of the broker, so every handle takes and returns Object in place of each reference
 * type. {@link MethodHandle#invokeExact} needs exactly those static types. That is why callers cast arguments and results to
 * Object, as in {@code (String) (Object) topicName.invokeExact(topic)}.
 */
public class HookResolver {
    private static final MethodHandles.Lookup LOOKUP = MethodHandles.lookup();

    private final ClassLoader loader;

    /** Creates the handle that reads or writes a field. */
    private interface FieldAccess {
        MethodHandle of(Field field) throws IllegalAccessException;
    }

    /** @param loader the loader of Kafka's classes */
    protected HookResolver(ClassLoader loader) {
        this.loader = loader;
    }

    /**
     * Returns the first of the classes that exists, since Kafka moves classes between versions. It loads the class, which makes
     * the agent instrument it, but does not initialize it.
     */
    protected final Class<?> type(String... names) throws HookMismatchException {
        ClassNotFoundException lastFailure = null;
        for (String name : names) {
            try {
                return Class.forName(name, /* initialize= */ false, loader);
            } catch (ClassNotFoundException e) {
                lastFailure = e;
            }
        }
        throw new HookMismatchException("class " + String.join(" or ", names), lastFailure);
    }

    protected final Class<?> type(KafkaClass type) throws HookMismatchException {
        return type(type.names().toArray(String[]::new));
    }

    /** See {@link KafkaNames#recordClass}. */
    protected final Class<?> recordType(String name) throws HookMismatchException {
        return type(KafkaNames.recordClass(name));
    }

    /** See {@link KafkaNames#networkClass}. */
    protected final Class<?> networkType(String name) throws HookMismatchException {
        return type(KafkaNames.networkClass(name));
    }

    /** Finds a declared or public inherited method whose return type is assignable to {@code result}. */
    protected final MethodHandle method(Class<?> owner, String name, Class<?> result, Class<?>... parameters)
            throws HookMismatchException {
        try {
            Method method = findMethod(owner, name, parameters);
            if (!result.isAssignableFrom(method.getReturnType())) {
                throw new NoSuchMethodException("it returns " + method.getReturnType().getTypeName());
            }
            method.setAccessible(true);
            return eraseTypes(LOOKUP.unreflect(method));
        } catch (ReflectiveOperationException | RuntimeException | LinkageError e) {
            String hook = owner.getName() + "." + name + "(" + describe(parameters) + "): " + result.getTypeName();
            throw new HookMismatchException(hook, e);
        }
    }

    /** Finds a method that has several names or several users. */
    protected final MethodHandle method(KafkaMember member, Class<?> result, Class<?>... parameters) throws HookMismatchException {
        Class<?> owner = type(member.owner());
        return method(owner, member.nameAmong(methodNames(owner)), result, parameters);
    }

    private static Method findMethod(Class<?> owner, String name, Class<?>... parameters) throws NoSuchMethodException {
        try {
            return owner.getMethod(name, parameters);
        } catch (NoSuchMethodException e) {
            return owner.getDeclaredMethod(name, parameters);
        }
    }

    /** Finds a public constructor. */
    protected final MethodHandle constructor(Class<?> owner, Class<?>... parameters) throws HookMismatchException {
        try {
            return eraseTypes(LOOKUP.unreflectConstructor(owner.getConstructor(parameters)));
        } catch (ReflectiveOperationException | RuntimeException | LinkageError e) {
            throw new HookMismatchException(owner.getName() + "(" + describe(parameters) + ")", e);
        }
    }

    /** Returns a handle that reads a field whose type is assignable to {@code type}. */
    protected final MethodHandle getter(Class<?> owner, String name, Class<?> type) throws HookMismatchException {
        return field(owner, name, type, LOOKUP::unreflectGetter);
    }

    /** Returns a handle that reads a field that has several names or several users. */
    protected final MethodHandle getter(KafkaMember member, Class<?> type) throws HookMismatchException {
        Class<?> owner = type(member.owner());
        List<String> fieldNames = Arrays.stream(owner.getDeclaredFields()).map(Field::getName).toList();
        return getter(owner, member.nameAmong(fieldNames), type);
    }

    /** Returns a handle that writes a field. The field may be final, but neither static nor a component of a record. */
    protected final MethodHandle setter(Class<?> owner, String name, Class<?> type) throws HookMismatchException {
        return field(owner, name, type, LOOKUP::unreflectSetter);
    }

    private static MethodHandle field(Class<?> owner, String name, Class<?> type, FieldAccess access)
            throws HookMismatchException {
        try {
            Field field = owner.getDeclaredField(name);
            if (!type.isAssignableFrom(field.getType())) {
                throw new NoSuchFieldException("its type is " + field.getType().getTypeName());
            }
            field.setAccessible(true);
            return eraseTypes(access.of(field));
        } catch (ReflectiveOperationException | RuntimeException | LinkageError e) {
            throw new HookMismatchException(owner.getName() + "." + name + ": " + type.getTypeName(), e);
        }
    }

    /** Checks that all of a module's methods exist, and that their classes have been instrumented. */
    protected final void requireWoven(HookModule module) throws HookMismatchException {
        for (WovenMethod woven : module.methods()) {
            boolean isNeeded = !woven.isOptional() || exists(woven.method().owner());
            if (isNeeded) {
                requireDeclared(woven.method());
            }
        }
        module.checkIntact();
    }

    private boolean exists(KafkaClass type) {
        try {
            type(type);
            return true;
        } catch (HookMismatchException e) {
            return false;
        }
    }

    private void requireDeclared(KafkaMember method) throws HookMismatchException {
        Class<?> owner = type(method.owner());
        String name = method.nameAmong(methodNames(owner));
        boolean isInitializer = name.startsWith("<"); // Reflection does not list <init> and <clinit> as methods.
        if (!isInitializer && !declares(owner, name)) {
            throw new HookMismatchException(owner.getName() + "." + String.join(" or ", method.names()),
                    new NoSuchMethodException("no method has this name"));
        }
    }

    /**
     * Checks that one overload of a method starts with these parameters. Weaving does not detect a change of the parameters
     * that advice receives as Object.
     */
    protected final void requireFirstParameters(KafkaMember member, Class<?>... first) throws HookMismatchException {
        Class<?> owner = type(member.owner());
        String name = member.nameAmong(methodNames(owner));
        for (Method method : owner.getDeclaredMethods()) {
            Class<?>[] leading = Arrays.copyOf(method.getParameterTypes(), first.length);
            if (method.getName().equals(name) && Arrays.equals(leading, first)) {
                return;
            }
        }
        throw new HookMismatchException(owner.getName() + "." + name + "(" + describe(first) + ", ...)",
                new NoSuchMethodException("no overload starts with these parameters"));
    }

    /** Checks the overload of RequestChannel.sendResponse in which several features find a request with its response. */
    protected final void requireSendResponse() throws HookMismatchException {
        requireFirstParameters(KafkaNames.SEND_RESPONSE, networkType("Request"), type("org.apache.kafka.common.requests.AbstractResponse"));
    }

    /** Checks that every constructor of a class has a parameter of the type, in any position. */
    protected final void requireConstructorParameter(Class<?> owner, Class<?> parameter) throws HookMismatchException {
        for (Constructor<?> constructor : owner.getDeclaredConstructors()) {
            if (!List.of(constructor.getParameterTypes()).contains(parameter)) {
                throw new HookMismatchException(owner.getName() + "(..., " + parameter.getTypeName() + ", ...)",
                        new NoSuchMethodException("found " + constructor));
            }
        }
    }

    /** Whether a class itself has a method with this name, whatever its parameters. */
    protected static boolean declares(Class<?> owner, String methodName) {
        return methodNames(owner).contains(methodName);
    }

    private static List<String> methodNames(Class<?> owner) {
        return Arrays.stream(owner.getDeclaredMethods()).map(Method::getName).toList();
    }

    private static String describe(Class<?>... parameters) {
        return Arrays.stream(parameters).map(Class::getTypeName).collect(Collectors.joining(", "));
    }

    /** Replaces each reference type in a handle's signature with Object. */
    private static MethodHandle eraseTypes(MethodHandle handle) {
        return handle.asType(handle.type().erase());
    }
}
