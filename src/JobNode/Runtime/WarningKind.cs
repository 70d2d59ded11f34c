namespace JobNode.Runtime;

/// <summary>The problems that a node reports and logs, in the order in which the status lists them.</summary>
internal enum WarningKind
{
    /// <summary>Its <c>--advertise</c> leads to another node.</summary>
    AdvertiseConflict,

    /// <summary>Its peers on other machines cannot reach its cluster port, which is on loopback.</summary>
    LoopbackPort,

    /// <summary>It is the sole voter, although it has <c>--peers</c>. A <see cref="LoopbackPort"/> hides this.</summary>
    AbsentPeers,

    /// <summary>Another voter has moved to loopback. That explains a leader or a quorum that is out of reach.</summary>
    LoopbackVoter,

    /// <summary>Another voter does not answer at its address. An <see cref="AdvertiseConflict"/> hides this.</summary>
    UnreachableVoter,

    /// <summary>It cannot list its machine's addresses.</summary>
    UnknownInterfaces,

    /// <summary>The reasons of its conditions that are <see cref="ConditionTraits.IsWarning"/>.</summary>
    Conditions,

    DiskHung,
    CannotCommit,

    /// <summary>For a voter, a full disk is a condition instead.</summary>
    WorkerDiskLow,

    DiskSlow,
    CpuContention,

    /// <summary>A device of <c>--gpu</c> is missing, or has failed.</summary>
    Gpu,

    /// <summary>Its directory holds files of a version whose log it cannot read.</summary>
    LegacyData,

    /// <summary>A folder that was set aside may be the only copy of some jobs.</summary>
    SetAsideData,

    /// <summary>The cluster has stored tokens, but anybody can use this node's cluster port.</summary>
    OpenClusterPort,

    /// <summary>A file cannot be reloaded, or a certificate expires soon.</summary>
    Credentials,

    /// <summary>A service in the <see cref="ObserverLoop"/> keeps failing.</summary>
    FailingObserver,

    /// <summary>It cannot fetch or save the cluster's config.</summary>
    StaleConfig,

    RenewalFailed,
    UnusedSigningKey,
}
