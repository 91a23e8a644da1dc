/*
Package quorum presents the buckets of N zones as one backends.Bucket.

# Writing

A frame is committed when W zones have stored it (a majority, by default). [Tally] counts the zones'
votes: committed, still possible, or lost. Append sends the frame to all participating zones. It returns nil at the W-th
success, and an error as soon as W successes are out of reach, so it never waits for a zone that cannot change the
outcome. After an error the outcome is unknown, as with any Writer.

Each zone of a Writer is one goroutine that opens, appends and closes. A zone is dropped from the object permanently if

  - an append fails, or the zone has other content than this Writer wrote: another length, another owner, another object
    (a store that notices this returns an error);
  - it is still busy with the previous frame, or with opening, when the next frame comes, and stays so for MaxLag;
  - all zones can seal, and it is still opening the object 250 ms after a quorum has opened it;
  - it holds MaxStragglerBytes for stragglers, or has MaxOps operations in progress;
  - it is down.

A dropped zone never gets a later frame of that object and never votes on one. So a frame has the same position in every
zone that has it, and each zone has the frames from the first up to some later one, possibly torn, and nothing after it. A
Writer with fewer than W zones fails at once. Missing replicas are counted, but never re-created under a used name.

No operation is canceled when a caller returns, because it has its quorum or because its ctx is done. The zones' operations
continue until their own timeouts, which is how a hung zone is noticed. MaxStragglerBytes and MaxOps limit them. The bytes of
an Append count as straggler bytes from its return; before that, the caller limits them. So a zone holds at most MaxStragglerBytes, plus
the Appends that were in progress when it reached the limit.

A store should return when its ctx is done. If it does not, the operation counts as failed after its timeout and Grace, and
its goroutine counts as stuck until it returns. A zone with MaxOps operations in progress, including stuck ones, gets no
more operations, not even a close.

# Zones that are down

A zone is down (its breaker is open) after BreakerFailures consecutive failed creates, appends, closes or reads. It then gets no writes,
and Status reports it. Only a successful append proves a zone healthy, and only if it is as large as those that have failed, or has 1 MiB.
Deletes and listings do not count, and neither do
reads that the zone throttles: GC and catch-up reads must not make a zone unavailable for writes. [Bucket.Run] probes
zones that are down every ProbeInterval by writing and deleting an object of that size, so they recover automatically. It also
checks idle zones every 15 s with one small read, or with a write if requests are free. If that fails, it continues as
with a zone that is down until the zone is healthy or down.

Zones that are down, or too far behind, are held in reserve and are tried as soon as the others cannot form a quorum. So if
more than N-W zones are down, every write tries them. Such a write would fail anyway, and may now take up to ZoneTimeout;
in return, the first write after W zones work again succeeds. A zone that stores it is up again.

# Reading

See [Bucket.ReadAt] and [Bucket.ReadValid]. Committed bytes are in W zones, so at least one of any N-W+1 zones has them.
A read needs one intact replica, and may report that there is none when N-W+1 zones report it missing. That
assumes that no bucket loses data; [Bucket.Strict] does not.

# Create as mutual exclusion

If several callers Create the same name, at most one succeeds, including its first Append: W is more than N/2, so two of
them would need to own the object in a common zone. Possibly none succeeds: with N zones and N callers, each may get one
zone. Then all fail with ErrExists and use another name. This cannot happen within one Bucket: while a name has a Writer, a
second Create fails without contacting any zone.
*/
package quorum
