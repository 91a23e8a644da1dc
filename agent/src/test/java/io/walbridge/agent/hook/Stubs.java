// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.hook;

import net.bytebuddy.ByteBuddy;
import net.bytebuddy.dynamic.scaffold.subclass.ConstructorStrategy;
import net.bytebuddy.implementation.InvocationHandlerAdapter;
import net.bytebuddy.matcher.ElementMatchers;

import java.lang.reflect.Field;
import java.lang.reflect.InvocationHandler;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;

/** Creates instances of Kafka's classes without running their constructors. */
public final class Stubs {
    private static final String HANDLER_FIELD = "stubHandler";
    /** Generating a subclass of one of Kafka's large classes takes longer than most tests. */
    private static final Map<Shape, Class<?>> SUBCLASSES = new ConcurrentHashMap<>();

    /** A class, and the names of its stubbed methods. */
    private record Shape(Class<?> type, Set<String> methods) {}

    private Stubs() {}

    /** Returns an instance whose named methods return fixed results. */
    public static Object withMethods(Class<?> type, Map<String, ?> results) throws ReflectiveOperationException {
        return withMethods(type, results.keySet(), results::get);
    }

    /** @param answer returns the result of a call, given the method's name */
    public static Object withMethods(Class<?> type, Set<String> names, Function<String, ?> answer) throws ReflectiveOperationException {
        Map<String, Answer> answers = new HashMap<>();
        names.forEach(name -> answers.put(name, arguments -> answer.apply(name)));
        return withAnswers(type, answers);
    }

    /** Computes the result of a call. */
    public interface Answer {
        Object of(Object[] arguments) throws Exception;
    }

    /** Returns an instance whose named methods compute their results. */
    public static Object withAnswers(Class<?> type, Map<String, Answer> answers) throws ReflectiveOperationException {
        Class<?> subclass = SUBCLASSES.computeIfAbsent(new Shape(type, Set.copyOf(answers.keySet())), Stubs::generateSubclass);
        InvocationHandler handler = (self, method, arguments) -> answers.get(method.getName()).of(arguments);
        return withFields(subclass, Map.of(HANDLER_FIELD, handler));
    }

    /** Returns an instance of a subclass of a stub's class, whose stubbed methods have the same results as the stub's. */
    public static Object extend(Object stub, Class<?> subclass) throws ReflectiveOperationException {
        Field handler = findField(stub.getClass(), HANDLER_FIELD);
        handler.setAccessible(true);
        return withFields(subclass, Map.of(HANDLER_FIELD, handler.get(stub)));
    }

    private static Class<?> generateSubclass(Shape shape) {
        return new ByteBuddy().subclass(shape.type, ConstructorStrategy.Default.NO_CONSTRUCTORS)
                .defineField(HANDLER_FIELD, InvocationHandler.class)
                .method(ElementMatchers.namedOneOf(shape.methods.toArray(String[]::new)))
                .intercept(InvocationHandlerAdapter.toField(HANDLER_FIELD))
                .make().load(shape.type.getClassLoader()).getLoaded();
    }

    /** Returns an instance in which only the named fields are set. The class may be final. */
    public static Object withFields(Class<?> type, Map<String, ?> values) throws ReflectiveOperationException {
        Object instance = allocate(type);
        setFields(instance, values);
        return instance;
    }

    public static void setFields(Object instance, Map<String, ?> values) throws ReflectiveOperationException {
        for (var value : values.entrySet()) {
            Field field = findField(instance.getClass(), value.getKey());
            field.setAccessible(true);
            field.set(instance, value.getValue());
        }
    }

    private static Field findField(Class<?> type, String name) throws NoSuchFieldException {
        try {
            return type.getDeclaredField(name);
        } catch (NoSuchFieldException e) {
            if (type.getSuperclass() == null) {
                throw e;
            }
            return findField(type.getSuperclass(), name);
        }
    }

    /** Returns an instance in which no field is set. */
    public static Object allocate(Class<?> type) throws ReflectiveOperationException {
        Class<?> unsafe = Class.forName("sun.misc.Unsafe");
        Field instance = unsafe.getDeclaredField("theUnsafe");
        instance.setAccessible(true);
        return unsafe.getMethod("allocateInstance", Class.class).invoke(instance.get(null), type);
    }
}
