// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.hook;

import net.bytebuddy.ByteBuddy;
import net.bytebuddy.asm.Advice;
import net.bytebuddy.asm.AsmVisitorWrapper;
import net.bytebuddy.description.type.TypeDescription;
import net.bytebuddy.dynamic.ClassFileLocator;
import net.bytebuddy.dynamic.scaffold.TypeValidation;
import net.bytebuddy.pool.TypePool;

import java.util.ArrayList;
import java.util.List;

/**
 * Inlines advice into a class that is being loaded.
 *
 * <p>It parses class files instead of using reflection, which would load the parameter types of the advice. The JVM does not
 * transform a class that is loaded from within a transformer, so such a class would silently lack its own advice.
 */
public final class Weaver {
    private Weaver() {}

    /**
     * Returns the class file with advice in every overload of the methods.
     *
     * @throws IllegalStateException if advice does not fit its method, for example because a parameter has another type
     */
    public static byte[] weave(ClassLoader loader, String className, byte[] classFile, List<WovenMethod> methods) {
        // The argument comes first, because it may already have the advice of another module.
        ClassFileLocator classFiles = new ClassFileLocator.Compound(
                ClassFileLocator.Simple.of(className, classFile),
                ClassFileLocator.ForClassLoader.of(loader),
                ClassFileLocator.ForClassLoader.of(Weaver.class.getClassLoader()));
        TypePool types = TypePool.Default.of(classFiles);
        TypeDescription type = types.describe(className).resolve();
        List<String> methodNames = type.getDeclaredMethods().stream().map(method -> method.getInternalName()).toList();
        List<AsmVisitorWrapper> allAdvice = new ArrayList<>();
        for (WovenMethod woven : methods) {
            TypeDescription adviceClass = types.describe(woven.advice().getName()).resolve();
            Advice advice = Advice.to(adviceClass, classFiles);
            String name = woven.method().nameAmong(methodNames);
            allAdvice.add(advice.on(method -> method.getInternalName().equals(name)));
        }
        return new ByteBuddy()
                .with(TypeValidation.DISABLED)
                .redefine(type, classFiles)
                .visit(new AsmVisitorWrapper.Compound(allAdvice))
                .make()
                .getBytes();
    }
}
