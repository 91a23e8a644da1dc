// SPDX-License-Identifier: Apache-2.0
package io.walbridge.agent.relay;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.walbridge.proto.v1.FetchedTraffic;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.record.MemoryRecords;
import org.junit.jupiter.api.Test;

import java.nio.ByteBuffer;
import java.util.List;

class FetchMeterTest {
    private final FetchMeter meter = new FetchMeter();

    private static FetchResponseData response(int... partitionBytes) {
        var topic = new FetchResponseData.FetchableTopicResponse().setTopicId(Uuid.ONE_UUID);
        for (int bytes : partitionBytes) {
            topic.partitions().add(new FetchResponseData.PartitionData()
                    .setRecords(bytes == 0 ? null : MemoryRecords.readableRecords(ByteBuffer.allocate(bytes))));
        }
        return new FetchResponseData().setResponses(List.of(topic));
    }

    @Test
    void countsEachByteOnceByRoute() {
        meter.record(2, false, response(100, 0, 20));
        meter.record(2, false, response(3));
        meter.record(2, true, response(4000));
        assertEquals(List.of(FetchedTraffic.newBuilder().setLeader(2).setRelayedBytes(4000).setDirectResponses(2)
                .putDirectBytes("orders", 123).build()), meter.drain(id -> "orders", false));
        assertEquals(List.of(), meter.drain(id -> "orders", true));
    }

    @Test
    void reportsEmptyResponsesOnRequest() {
        meter.record(2, false, response(0));
        assertEquals(List.of(), meter.drain(Uuid::toString, false));
        meter.record(2, false, response(0));
        assertEquals(List.of(FetchedTraffic.newBuilder().setLeader(2).setDirectResponses(1).build()),
                meter.drain(Uuid::toString, true));
    }
}
