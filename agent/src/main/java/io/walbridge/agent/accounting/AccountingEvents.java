// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.accounting;

/** The entry points for {@link AccountingAdvice}. They are public because the advice is inlined into Kafka's classes. */
public final class AccountingEvents {
    /** Null while there is no accounting. */
    static volatile Accounting accounting;

    private AccountingEvents() {}

    /** A leader has appended records. The origin is an AppendOrigin, and only the appends of producers count. */
    public static void appended(Object partition, Object records, Enum<?> origin) throws Throwable {
        Accounting current = accounting;
        if (current != null && origin.name().equals("CLIENT")) {
            current.countProduce(partition, records);
        }
    }

    /** The broker has serialized a response, which may be null, and in which the relay may have replaced records. */
    public static void responded(Object request, Object response) throws Throwable {
        Accounting current = accounting;
        if (current != null) {
            current.countFetch(request, response);
        }
    }
}
