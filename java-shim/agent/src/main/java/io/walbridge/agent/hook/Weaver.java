// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.hook;

import net.bytebuddy.ByteBuddy;
import net.bytebuddy.asm.Advice;
import net.bytebuddy.asm.AsmVisitorWrapper;
import net.bytebuddy.description.type.TypeDescription;
import net.bytebuddy.dynamic.ClassFileLocator;
import net.bytebuddy.dynamic.scaffold.TypeValidation;
import net.bytebuddy.pool.TypePool;

import java.util.List;

/** Inlines advice into a class that is being loaded, without loading other classes. */
public final class Weaver {
    private Weaver() {}

    public static byte[] weave(ClassLoader loader, String name, byte[] classFile, List<WovenMethod> methods) {
        ClassFileLocator locator = new ClassFileLocator.Compound(ClassFileLocator.Simple.of(name, classFile),
                ClassFileLocator.ForClassLoader.of(loader),
                ClassFileLocator.ForClassLoader.of(Weaver.class.getClassLoader()));
        TypePool pool = TypePool.Default.of(locator);
        TypeDescription type = pool.describe(name).resolve();
        return new ByteBuddy().with(TypeValidation.DISABLED).redefine(type, locator)
                .visit(new AsmVisitorWrapper.Compound(methods.stream().map(m -> advice(m, pool, locator)).toList()))
                .make().getBytes();
    }

    /**
     * Parses the advice instead of using reflection, which would load its parameter types. The JVM does not transform
     * a class that is loaded from within a transformer, so that class would silently lack its own advice.
     */
    private static AsmVisitorWrapper advice(WovenMethod woven, TypePool pool, ClassFileLocator locator) {
        return Advice.to(pool.describe(woven.advice().getName()).resolve(), locator)
                .on(method -> method.getInternalName().equals(woven.name()));
    }
}
