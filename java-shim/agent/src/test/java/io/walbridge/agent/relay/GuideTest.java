// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.google.protobuf.ByteString;
import com.google.protobuf.UnknownFieldSet;
import io.grpc.Status;
import io.grpc.stub.StreamObserver;
import io.walbridge.proto.v1.BrokerEndpoint;
import io.walbridge.proto.v1.SessionRequest;
import io.walbridge.proto.v1.SessionResponse;
import io.walbridge.shim.RelayClient;
import org.junit.jupiter.api.Test;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Semaphore;

/** Agents and daemons are upgraded one after the other. */
class GuideTest {
    private final Daemon daemon = new Daemon();
    private final Paths paths = new Paths(() -> { });
    private final Semaphore woken = new Semaphore(0);
    private final Guide guide = new Guide(daemon, GuideTest::view, requested -> Optional.empty(), paths,
            new Fetchers(daemon, paths, false, Duration.ofSeconds(1), () -> { }, () -> { }), woken);

    @Test
    void aDaemonWithoutTheServiceLeavesFetchesDirect() throws InterruptedException {
        paths.enable(true);
        take();
        daemon.streams.get(0).onNext(SessionResponse.newBuilder().addLeaders(2).build());
        daemon.streams.get(0).onError(Status.UNIMPLEMENTED.asRuntimeException());
        take();
        assertFalse(paths.isOpen(2));
        assertEquals("the daemon has no relay.listen", paths.whyDirect(2));
        assertEquals(1, daemon.streams.size(), "it is asked again after a while only");
    }

    @Test
    void whatALaterDaemonAddsDoesNoHarm() throws InterruptedException {
        paths.enable(true);
        take();
        var unknown = UnknownFieldSet.Field.newBuilder().addLengthDelimited(ByteString.copyFromUtf8("new")).build();
        daemon.streams.get(0).onNext(SessionResponse.newBuilder().addLeaders(2)
                .setUnknownFields(UnknownFieldSet.newBuilder().addField(1000, unknown).build()).build());
        assertTrue(paths.isOpen(2));
    }

    private void take() throws InterruptedException {
        woken.release();
        guide.take();
    }

    private static SessionRequest view(boolean enabled) {
        return SessionRequest.newBuilder().setEnabled(enabled).addBrokers(BrokerEndpoint.newBuilder().setBrokerId(2)).build();
    }

    /** Keeps the streams that the agent opens. */
    private static final class Daemon extends RelayClient {
        private final List<StreamObserver<SessionResponse>> streams = new ArrayList<>();

        private Daemon() {
            super("unix:///none");
        }

        @Override
        public boolean isThere() {
            return true;
        }

        @Override
        public StreamObserver<SessionRequest> session(StreamObserver<SessionResponse> responses) {
            streams.add(responses);
            return new StreamObserver<>() {
                @Override
                public void onNext(SessionRequest request) { }

                @Override
                public void onError(Throwable thrown) { }

                @Override
                public void onCompleted() { }
            };
        }

        @Override
        public void disconnect() { }

        @Override
        public String toString() {
            return "daemon";
        }
    }
}
