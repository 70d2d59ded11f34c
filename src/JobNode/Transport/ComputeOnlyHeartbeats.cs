using Google.Protobuf;
using Google.Protobuf.Collections;
using Grpc.Core;
using JobNode.Hashing.Gpus;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Storage;

namespace JobNode.Transport;

/// <summary>
/// The stream of a runner with a compute-only certificate, as the leader may read it. The scheduler and the reports trust their
/// input, and an exception in either restarts the leader. So a malformed message ends the stream with an
/// <see cref="RpcException"/>.
/// </summary>
/// <param name="stream">What the runner sends.</param>
/// <param name="requireOwnName">Throws if the node poses as a voter.</param>
internal sealed class ComputeOnlyHeartbeats(IAsyncStreamReader<FromRunner> stream, Action<Member> requireOwnName)
    : IAsyncStreamReader<FromRunner>
{
    private const int MaxMemberBytes = 128 << 10;
    private const uint MaxThreads = 4_096;
    private const uint MaxLanesPerThread = 128;
    private const uint MaxLanesPerDevice = 1 << 18;
    private const double MaxRate = 1e15;
    private const double MaxTurnSeconds = 1;

    private Member? _first;

    public FromRunner Current => stream.Current;

    public async Task<bool> MoveNext(CancellationToken cancellationToken)
    {
        if (!await stream.MoveNext(cancellationToken))
        {
            return false;
        }

        Require((_first ?? Current.Node) is not null, "does not describe the node");
        Require(Current.Assigned.All(IsChain) && Current.Progress.All(IsChain) && Current.Finished.All(IsChain), "has a bad job");
        if (Current.Node is { } node)
        {
            Check(node);
            LimitRole(node);
            LimitSpeeds(node);
            _first ??= node;
        }

        return true;
    }

    private void Check(Member node)
    {
        requireOwnName(node);
        Member first = _first ?? node;
        Require(node.Id == first.Id && VoterName.Of(node) == VoterName.Of(first), "renames the node");
        Require(node.Device == first.Device, "changes the device");
        Require(Math.Max(node.Device, node.Devices.Count) <= GpuChoice.MaxDevices, "has too many devices");
        Require(node.CalculateSize() <= MaxMemberBytes, "is too large");
        Require(AreSettings(node.Settings), "has unreadable settings");
    }

    private void LimitRole(Member node)
    {
        node.ComputeOnly = true;
        node.IsLeader = false;
        node.Configuration = ByteString.Empty;

        // AwaitsPreparation means "my log is empty". From a node that claims the address of a voter that is down, it would make
        // the leader conclude that the voter has lost its log, and remove it.
        node.AwaitsPreparation = false;

        // Only the first message may claim to be from a voter. A voter that was removed does so in good faith when it connects,
        // and the leader must see the claim to refuse it a session and tell it to start over.
        node.IsVoter &= _first is null;
    }

    /// <summary>The leader divides by the rates, and its estimates take memory for each lane. An odd measurement is no reason to
    /// refuse a worker, so these are only clamped.</summary>
    private static void LimitSpeeds(Member node)
    {
        node.Threads = Math.Min(node.Threads, MaxThreads);
        uint maxLanes = node.Device > 0 && node.Threads > 0 ? MaxLanesPerDevice : node.Threads * MaxLanesPerThread;
        double minRate = node.Threads > 0 ? 1 : 0;
        node.Rate = Clamp(node.Rate, 0, MaxRate);
        node.Lanes = Math.Min(node.Lanes, maxLanes);
        node.NarrowLanes = Math.Min(node.NarrowLanes, MaxLanesPerThread);
        node.FullRate = Clamp(node.FullRate, minRate, MaxRate);
        node.ChainRate = Clamp(node.ChainRate, minRate, MaxRate);
        node.TurnSeconds = Clamp(node.TurnSeconds, 0, MaxTurnSeconds);
        LimitShares(node.LaneShares, node.Threads);
        LimitSpeeds(node.Speeds.Values, node.Threads, maxLanes);
        foreach (Device device in node.Devices)
        {
            device.Lanes = Math.Min(device.Lanes, MaxLanesPerDevice);
            device.Rate = Clamp(device.Rate, 0, MaxRate);
            device.FullRate = Clamp(device.FullRate, Math.Min(1, device.Lanes), MaxRate);
            LimitSpeeds(device.Speeds.Values, threads: 1, MaxLanesPerDevice);
        }
    }

    private static void LimitSpeeds(IEnumerable<Speed> speeds, uint threads, uint maxLanes)
    {
        double minRate = threads > 0 ? 1 : 0;
        foreach (Speed speed in speeds)
        {
            speed.Lanes = Math.Min(speed.Lanes, maxLanes);
            speed.NarrowLanes = Math.Min(speed.NarrowLanes, MaxLanesPerThread);
            speed.FullRate = Clamp(speed.FullRate, minRate, MaxRate);
            speed.ChainRate = Clamp(speed.ChainRate, minRate, MaxRate);
            LimitShares(speed.LaneShares, threads);
        }
    }

    private static void LimitShares(RepeatedField<float> shares, uint threads)
    {
        if (threads == 0)
        {
            shares.Clear();
        }

        for (int i = 0; i < shares.Count; i++)
        {
            shares[i] = (float)Clamp(shares[i], 1e-3, 1e3);
        }
    }

    private static double Clamp(double value, double min, double max) => double.IsNaN(value) ? min : Math.Clamp(value, min, max);

    private static bool IsChain(ChainState chain) => chain is { Id.Length: 16, Digest.Length: Digest512.SizeBytes };

    private static bool AreSettings(ByteString settings)
    {
        try
        {
            NodeSettings.Parser.ParseFrom(settings);
            return true;
        }
        catch (InvalidProtocolBufferException)
        {
            return false;
        }
    }

    private static void Require(bool condition, string problem)
    {
        if (!condition)
        {
            throw new RpcException(new Status(StatusCode.InvalidArgument, $"The leader refuses a message that {problem}."));
        }
    }
}
