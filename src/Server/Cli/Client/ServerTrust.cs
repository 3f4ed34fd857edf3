using System.CommandLine;
using System.CommandLine.Invocation;
using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using RaftKv.Engine.Sockets;

namespace RaftKv.Server.Cli;

/// <summary>Checks the certificates of nodes, for commands with an https:// endpoint.</summary>
internal static class ServerTrust
{
    /// <summary>Environment variable with the file of the authorities to trust.</summary>
    public const string Variable = "RAFTKV_CA";

    private const string Flag = "--ca";

    /// <summary>Value of the option for the command that runs.</summary>
    private static readonly AsyncLocal<string?> File = new();

    /// <summary>Adds the option to each command that asks a node.</summary>
    public static void AddOption(Command command)
    {
        foreach (var subcommand in command.Subcommands)
            AddOption(subcommand);
        if (!command.Options.Any(o => o.Name == NodeClient.EndpointFlag))
            return;
        var option = new Option<string?>(Flag)
        {
            Description = $"PEM file of the authorities to trust for an https:// endpoint [default: {Variable}, or those of this machine]",
            HelpName = "FILE",
        };
        option.Action = new UseFile(option);
        command.Options.Add(option);
    }

    /// <summary>
    /// Returns the options for connections to nodes. No authority is asked over the network, neither for certificates nor
    /// for revocations.
    /// </summary>
    /// <exception cref="CommandLineException">The file of the authorities cannot be used.</exception>
    public static SslClientAuthenticationOptions CreateOptions()
    {
        var policy = new X509ChainPolicy { RevocationMode = X509RevocationMode.NoCheck, DisableCertificateDownloads = true };
        var (name, file) = File.Value is { } given ? (Flag, given) : (Variable, Environment.GetEnvironmentVariable(Variable));
        if (file is { Length: > 0 })
        {
            policy.TrustMode = X509ChainTrustMode.CustomRootTrust;
            policy.CustomTrustStore.AddRange(Read(name, LocalPath.Resolve(name, file)));
        }

        return new SslClientAuthenticationOptions { CertificateChainPolicy = policy, RemoteCertificateValidationCallback = Check };
    }

    private static X509Certificate2Collection Read(string name, string file)
    {
        try
        {
            return CertificateFiles.ReadAuthorities(file);
        }
        catch (InvalidDataException e)
        {
            throw CommandLineException.Usage($"{name}: {e.Message}");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw CommandLineException.Usage($"{name}: {file} cannot be read: {e.Message}");
        }
    }

    /// <summary>Accepts a valid certificate.</summary>
    /// <exception cref="InvalidCertificateException">The certificate is not valid.</exception>
    private static bool Check(object sender, X509Certificate? certificate, X509Chain? chain, SslPolicyErrors errors)
    {
        if (errors == SslPolicyErrors.None)
            return true;
        var (own, server) = (certificate as X509Certificate2, ((SslStream)sender).TargetHostName);
        var status = chain?.ChainStatus.Aggregate(X509ChainStatusFlags.NoError, (all, s) => all | s.Status) ?? X509ChainStatusFlags.NoError;
        throw new InvalidCertificateException(
            own is null ? "it has none"
            : errors.HasFlag(SslPolicyErrors.RemoteCertificateNameMismatch) ? $"it is not for {server}, but for {NamesOf(own)}"
            : DateTime.Now > own.NotAfter ? $"it has expired at {own.NotAfter.ToUniversalTime():u}"
            : DateTime.Now < own.NotBefore ? $"it is not valid before {own.NotBefore.ToUniversalTime():u}; check the clock of this machine"
            : (status & (X509ChainStatusFlags.UntrustedRoot | X509ChainStatusFlags.PartialChain)) != 0
                ? $"its authority is not trusted; name the authority's file with {Flag} or {Variable}"
            : $"{status}");
    }

    private static string NamesOf(X509Certificate2 certificate)
    {
        var names = certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>()
            .SelectMany(e => e.EnumerateDnsNames().Concat(e.EnumerateIPAddresses().Select(a => a.ToString()))).ToList();
        return names.Count > 0 ? string.Join(", ", names) : certificate.Subject;
    }

    /// <summary>Remembers the value of the option before the command runs.</summary>
    private sealed class UseFile(Option<string?> option) : SynchronousCommandLineAction
    {
        public override bool Terminating => false;

        public override int Invoke(ParseResult parseResult)
        {
            File.Value = parseResult.GetValue(option);
            return ExitCode.Ok;
        }
    }
}

/// <summary>The certificate of a server is not valid. The message is a clause with the reason.</summary>
internal sealed class InvalidCertificateException(string reason) : AuthenticationException(reason);
