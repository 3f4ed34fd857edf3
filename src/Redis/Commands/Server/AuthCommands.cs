using System.Text;
using System.Text.Json;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>
/// AUTH, and HELLO with AUTH. The user is a tenant, and the password is one of the tenant's tokens or an administrator's. The catalogue
/// is read each time, so that a removed token is refused at once.
/// </summary>
internal static class AuthCommands
{
    private const int MaxTokenBytes = 256;
    private const string Refused = "WRONGPASS invalid username-password pair or user is disabled.";

    /// <summary>Logged in the place of a name that no tenant has. A client with exchanged settings sends its token as the name.</summary>
    private const string UnknownTenant = "an unknown tenant";

    /// <summary>AUTH tenant token. AUTH token uses the default tenant, if the server requires a token.</summary>
    public static ReplyPlan Auth(RespSession session, RespArguments a, CommandSink sink)
    {
        if (a.Count == 2 && session.Server.RequiresToken)
            return ReadTenant(session, sink, Encoding.ASCII.GetBytes(TenantRecord.Default), a[1], static s => s.Writer.Ok());
        if (a.Count == 2)
            return ReplyPlan.Fail("ERR AUTH <password> called without any password configured for the default user. Are you sure your "
                + "configuration is correct?");
        return a.Count > 3 ? ReplyPlan.Fail(Replies.Syntax) : ReadTenant(session, sink, a[1], a[2], static s => s.Writer.Ok());
    }

    /// <summary>HELLO version AUTH tenant token [SETNAME name]</summary>
    public static ReplyPlan Hello(RespSession session, RespArguments a, CommandSink sink) =>
        HelloOptions.TryRead(session, a, out var options, out var problem)
        ? ReadTenant(session, sink, a[options.Auth], a[options.Auth + 1], options.Apply) : ReplyPlan.Fail(problem);

    private static ReplyPlan ReadTenant(RespSession session, CommandSink sink, ReadOnlySpan<byte> name, ReadOnlySpan<byte> token,
        Action<RespSession> then)
    {
        var tenant = Encoding.Latin1.GetString(name[..Math.Min(name.Length, MaxTokenBytes)]);
        // The client leaves its tenant even if the token is refused or the catalogue does not answer.
        session.BeginAuthentication(tenant);
        if (!TenantDirectory.IsName(tenant) || token.Length > MaxTokenBytes)
        {
            session.Server.Administration.AddRefusal(session.RemoteAddress, UnknownTenant);
            return ReplyPlan.Fail(Refused);
        }

        var signIn = new SignIn(session.Server.Logins, session.Server.Administrators, session.ClientAddress, token.ToArray());
        if (signIn.IsRefused)
            return ReplyPlan.Fail(Replies.TooManyLogins);
        GetCommand.Encode(sink.BeginCommand(), TenantRecord.KeyOf(tenant));
        GetCommand.Encode(sink.BeginCommand(), TokenRecord.KeyOf(token));
        var claim = new Claim(tenant, signIn, then, session.Server.TokenUses.Confirmations?.Now ?? 0);
        return new() { Write = CheckToken(claim), ResultCount = 2, IsForCatalogue = true };
    }

    private static ReplyFormat CheckToken(Claim claim) => (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        var tenant = results.Next();
        var token = results.Next();
        if ((tenant.Status != ResultStatus.NotFound && Replies.TryWriteError(s, tenant))
            || (token.Status != ResultStatus.NotFound && Replies.TryWriteError(s, token)))
            return true;
        var record = tenant.Status == ResultStatus.Ok ? Read(tenant.Value)
            : claim.Tenant == TenantRecord.Default ? TenantRecord.CreateDefault() : null;
        var named = token.Status == ResultStatus.Ok ? token.Value : default;
        var stored = TokenGrant.Find(claim.SignIn.Token, named, claim.Tenant, record, s.Server.WallTime);
        if (claim.SignIn.Complete(stored) is not { } grant || record is null || !grant.AdmitsTo(claim.Tenant))
        {
            var expired = TokenGrant.FindExpired(claim.SignIn.Token, named, claim.Tenant, record, s.Server.WallTime);
            var name = (claim.SignIn.Grant ?? expired)?.Name;
            var target = record is null ? UnknownTenant : $"tenant {claim.Tenant}";
            s.Server.Administration.AddRefusal(s.RemoteAddress, target, name, expired?.DescribeEnd());
            s.Writer.Error(claim.SignIn.IsLimited ? Replies.TooManyLogins : expired is null ? Refused : $"WRONGPASS {expired.DescribeEnd()}");
            return true;
        }

        if (stored is not null)
            s.Server.TokenUses.Confirmations?.Add(stored, claim.AskedAt);
        if (s.TryEnterTenant(claim.Tenant, record, tenant.Revision, grant) is { } refusal)
            s.Writer.Error(refusal);
        else
            claim.Then(s);
        return true;
    };

    private static TenantRecord? Read(ReadOnlySpan<byte> value)
    {
        try
        {
            return TenantRecord.Read(value);
        }
        catch (JsonException)
        {
            // A record of a later version that this node cannot read admits no client.
            return null;
        }
    }

    private sealed record Claim(string Tenant, SignIn SignIn, Action<RespSession> Then, long AskedAt);
}
