using Grpc.Core;
using Grpc.Core.Interceptors;
using JobNode.Raft.Proposing;
using JobNode.Runtime;
using JobNode.Transport;

namespace JobNode.Hosting;

/// <summary>
/// Logs the bugs behind <see cref="NodesService"/>, whose callers take any failure for a network fault, and retry. gRPC's own log
/// is off, because it has a stack trace for every lost connection.
/// </summary>
internal sealed class RpcFailureLog(ObserverLoop observers) : Interceptor
{
    public override async Task<TResponse> UnaryServerHandler<TRequest, TResponse>(
        TRequest request, ServerCallContext context, UnaryServerMethod<TRequest, TResponse> continuation)
    {
        try
        {
            return await continuation(request, context);
        }
        catch (Exception error) when (IsBug(error, context.CancellationToken))
        {
            Log(error, context);
            throw;
        }
    }

    public override async Task DuplexStreamingServerHandler<TRequest, TResponse>(
        IAsyncStreamReader<TRequest> requestStream,
        IServerStreamWriter<TResponse> responseStream,
        ServerCallContext context,
        DuplexStreamingServerMethod<TRequest, TResponse> continuation)
    {
        try
        {
            await continuation(requestStream, responseStream, context);
        }
        catch (Exception error) when (IsBug(error, context.CancellationToken))
        {
            Log(error, context);
            throw;
        }
    }

    /// <summary>gRPC throws a plain <see cref="InvalidOperationException"/> after an abort, but so do many bugs.</summary>
    public static bool IsBug(Exception error, CancellationToken aborted) =>
        error.GetType() == typeof(InvalidOperationException)
            ? !aborted.IsCancellationRequested
            : !ClusterNetwork.IsTransportError(error) && !Proposer.IsExpected(error);

    private void Log(Exception error, ServerCallContext context) =>
        observers.LogFailure($"serve another node's call of {context.Method}", error);
}
