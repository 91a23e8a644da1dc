// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.kafka;

import com.google.protobuf.ByteString;
import io.walbridge.proto.v1.Credentials;
import io.walbridge.proto.v1.KeyPair;
import org.apache.kafka.common.config.SslConfigs;
import org.apache.kafka.common.config.types.Password;
import org.apache.kafka.common.network.ConnectionMode;
import org.apache.kafka.common.network.ListenerReconfigurable;
import org.apache.kafka.common.network.SaslChannelBuilder;
import org.apache.kafka.common.network.SslChannelBuilder;
import org.apache.kafka.common.security.auth.SslEngineFactory;
import org.apache.kafka.common.security.ssl.SslFactory;

import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509TrustManager;

/**
 * Exports the keystore and truststore that the inter-broker listener has loaded. It reads no files, so it supports
 * every format that Kafka does, and follows a rotation exactly when the listener does. Not thread-safe.
 */
final class ListenerKeys {
    private static final Credentials NOT_FOUND = failure("the listener has no SslFactory");

    private final KafkaHooks.ForRelay hooks;
    /** Includes the channel builder of each network thread. */
    private final List<?> reconfigurables;
    private final String listener;
    /** Kafka replaces this object when it reloads a store. */
    private SslEngineFactory exportedFrom;
    private Credentials exported;

    ListenerKeys(KafkaHooks.ForRelay hooks, List<?> reconfigurables, String listener) {
        this.hooks = hooks;
        this.reconfigurables = reconfigurables;
        this.listener = listener;
    }

    /** Returns the same object until the listener reloads a store. */
    Credentials current() throws Throwable {
        for (Object builder : reconfigurables) {
            SslFactory factory = serverFactory(builder);
            if (factory == null) {
                continue;
            }
            SslEngineFactory engines = factory.sslEngineFactory();
            if (engines != exportedFrom) {
                exported = export(engines, (Map<?, ?>) (Object) hooks.sslConfig.invokeExact((Object) factory));
                exportedFrom = engines;
            }
            return exported;
        }
        return NOT_FOUND;
    }

    /** Returns null unless the builder accepts connections for the listener. Fetchers reread the files on their own. */
    private SslFactory serverFactory(Object builder) throws Throwable {
        if (!(builder instanceof ListenerReconfigurable named) || named.listenerName() == null
                || !named.listenerName().value().equals(listener)) {
            return null;
        }
        Object factory = builder instanceof SslChannelBuilder ? (Object) hooks.sslFactory.invokeExact(builder)
                : builder instanceof SaslChannelBuilder ? (Object) hooks.saslSslFactory.invokeExact(builder) : null;
        return factory != null && (Object) hooks.sslMode.invokeExact(factory) == ConnectionMode.SERVER
                ? (SslFactory) factory : null;
    }

    private static Credentials export(SslEngineFactory engines, Map<?, ?> config) {
        Object identification = config.get(SslConfigs.SSL_ENDPOINT_IDENTIFICATION_ALGORITHM_CONFIG);
        Credentials.Builder credentials = Credentials.newBuilder()
                .setVerifyHostname(!Objects.toString(identification, "").isEmpty());
        Object password = config.get(SslConfigs.SSL_KEY_PASSWORD_CONFIG) != null
                ? config.get(SslConfigs.SSL_KEY_PASSWORD_CONFIG) : config.get(SslConfigs.SSL_KEYSTORE_PASSWORD_CONFIG);
        try {
            if (engines.keystore() != null) {
                addKeys(credentials, engines.keystore(),
                        password instanceof Password secret ? secret.value().toCharArray() : null);
            }
            TrustManagerFactory trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
            trust.init(engines.truststore()); // Null selects the JVM's default truststore.
            for (Certificate anchor : ((X509TrustManager) trust.getTrustManagers()[0]).getAcceptedIssuers()) {
                credentials.addTrustedCertificates(ByteString.copyFrom(anchor.getEncoded()));
            }
            return credentials.build();
        } catch (GeneralSecurityException | RuntimeException e) {
            return failure(e.toString());
        }
    }

    private static void addKeys(Credentials.Builder credentials, KeyStore store, char[] password)
            throws GeneralSecurityException {
        for (String alias : Collections.list(store.aliases())) {
            Certificate[] chain = store.getCertificateChain(alias);
            byte[] key = chain == null ? null : store.getKey(alias, password).getEncoded(); // Null in an HSM.
            if (key != null) {
                KeyPair.Builder pair = KeyPair.newBuilder().setPrivateKey(ByteString.copyFrom(key));
                for (Certificate certificate : chain) {
                    pair.addCertificateChain(ByteString.copyFrom(certificate.getEncoded()));
                }
                credentials.addKeyPairs(pair);
            }
        }
    }

    private static Credentials failure(String cause) {
        return Credentials.newBuilder().setError("cannot read the inter-broker listener's keystore: " + cause).build();
    }
}
