// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import net.bytebuddy.ByteBuddy;
import net.bytebuddy.asm.Advice;
import net.bytebuddy.asm.AsmVisitorWrapper;
import net.bytebuddy.description.type.TypeDescription;
import net.bytebuddy.dynamic.ClassFileLocator;
import net.bytebuddy.dynamic.scaffold.TypeValidation;
import net.bytebuddy.pool.TypePool;

import java.util.List;

/** Inlines advice into a class that is being loaded, without loading other classes. */
final class Weaver {
    private Weaver() {}

    static byte[] weave(ClassLoader loader, String name, byte[] classFile, List<WovenMethod> methods) {
        ClassFileLocator locator = new ClassFileLocator.Compound(ClassFileLocator.Simple.of(name, classFile),
                ClassFileLocator.ForClassLoader.of(loader),
                ClassFileLocator.ForClassLoader.of(Weaver.class.getClassLoader()));
        TypeDescription type = TypePool.Default.of(locator).describe(name).resolve();
        return new ByteBuddy().with(TypeValidation.DISABLED).redefine(type, locator)
                .visit(new AsmVisitorWrapper.Compound(methods.stream().map(method -> advice(method, locator)).toList()))
                .make().getBytes();
    }

    private static AsmVisitorWrapper advice(WovenMethod woven, ClassFileLocator locator) {
        return Advice.to(woven.advice(), locator).on(method -> method.getInternalName().equals(woven.name()));
    }
}
