using System.Text.Json.Serialization;
using JobNode.Api.Config;
using JobNode.Api.Endpoints;
using JobNode.Api.Sending;
using JobNode.Api.Status;
using JobNode.Client.Api;

namespace JobNode.Api;

/// <summary>Serializes the responses. Most of their types are in the client library, which reads them.</summary>
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(EnqueuedJob))]
[JsonSerializable(typeof(List<PulledJob>))]
[JsonSerializable(typeof(List<string>))]
[JsonSerializable(typeof(BatchView))]
[JsonSerializable(typeof(BatchPage))]
[JsonSerializable(typeof(List<BatchView>))]
[JsonSerializable(typeof(List<ClientView>))]
[JsonSerializable(typeof(JobView))]
[JsonSerializable(typeof(JobPage))]
[JsonSerializable(typeof(ResultPage))]
[JsonSerializable(typeof(List<JobHistoryEntry>))]
[JsonSerializable(typeof(ClusterStatus))]
[JsonSerializable(typeof(EventHistoryView))]
[JsonSerializable(typeof(Done))]
[JsonSerializable(typeof(RunView))]
[JsonSerializable(typeof(CallerView))]
[JsonSerializable(typeof(WorkEstimate))]
[JsonSerializable(typeof(EarlierRun.RunLookup))]
[JsonSerializable(typeof(CancelledJob))]
[JsonSerializable(typeof(ChangedJobs))]
[JsonSerializable(typeof(ProblemView))]
[JsonSerializable(typeof(TokenView))]
[JsonSerializable(typeof(List<TokenView>))]
[JsonSerializable(typeof(InvitationView))]
[JsonSerializable(typeof(List<InvitationView>))]
[JsonSerializable(typeof(List<CertificateView>))]
[JsonSerializable(typeof(SettingPreview))]
[JsonSerializable(typeof(SettingView))]
[JsonSerializable(typeof(List<SettingView>))]
[JsonSerializable(typeof(EnrollmentView))]
[JsonSerializable(typeof(LoginView))]
[JsonSerializable(typeof(string))]
internal sealed partial class ApiJson : JsonSerializerContext;
