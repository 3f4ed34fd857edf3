using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Hosting.Transactions;

namespace RaftKv.AspNetCore.Http;

internal sealed class TransactionStatusConverter() : JsonStringEnumConverter<TransactionStatus>(JsonNamingPolicy.CamelCase);
