using JobNode.Storage;

namespace JobNode.Transport;

/// <summary>Serves the framed connections that <see cref="PeerListener"/> has authenticated.</summary>
internal interface IPeerHandler
{
    /// <summary>Advances while large frames arrive.</summary>
    TransferProgress Progress { get; }

    /// <summary>Whether this node accepts a connection for this voter from this cluster.</summary>
    bool Accepts(string receiver, string clusterId);

    /// <summary>Blocks until the connection fails.</summary>
    void Serve(FramedConnection connection);
}
