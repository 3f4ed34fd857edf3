using System.Diagnostics;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Architecture;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Proxies;

/// <summary>An nginx on a free port of 127.0.0.1, with all its files in a temporary folder.</summary>
internal sealed class Nginx : IAsyncDisposable
{
    private const string Program = "/usr/sbin/nginx";

    private readonly Process _process;

    private Nginx(string block, Uri node)
    {
        using var authority = new TestCertificates();
        var (chain, key) = authority.Issue();
        File.WriteAllText($"{Folder}/chain.pem", chain);
        File.WriteAllText($"{Folder}/key.pem", key);
        File.WriteAllText($"{Folder}/authority.pem", authority.RootPem);
        Address = new($"{(block.Contains("443 ssl", StringComparison.Ordinal) ? "https" : "http")}://127.0.0.1:{FreePorts.Take()}");
        block = block.Replace("127.0.0.1:8080", node.Authority, StringComparison.Ordinal)
            .Replace("listen 443", $"listen {Address.Authority}", StringComparison.Ordinal)
            .Replace("/etc/ssl/raftkv", Folder, StringComparison.Ordinal);
        File.WriteAllText($"{Folder}/users", "ada:{PLAIN}secret\n");
        File.WriteAllText($"{Folder}/nginx.conf", $$"""
            daemon off; master_process off; pid nginx.pid; error_log stderr notice;
            events {}
            http {
                access_log off; error_log errors;
                client_body_temp_path t1; proxy_temp_path t2; fastcgi_temp_path t3; uwsgi_temp_path t4; scgi_temp_path t5;
                {{block}}
            }
            """);
        _process = Process.Start(new ProcessStartInfo(Program, ["-p", Folder, "-c", "nginx.conf"]) { RedirectStandardError = true })!;
    }

    public static string GuideBlock => ManualPage.All["docs/guide/proxy.md"].Blocks.Single(block => block.Language == "nginx").Text;

    public string Folder { get; } = Directory.CreateTempSubdirectory("raftkv-test-").FullName;

    public Uri Address { get; }

    /// <summary>Returns a block that removes the prefix /ops, and so decodes and shortens paths.</summary>
    public static string CarelessBlock(string settings = "", bool hasTls = false) => $$"""
        server {
            listen 443 {{(hasTls ? "ssl; ssl_certificate chain.pem; ssl_certificate_key key.pem" : "")}};
            location /ops/ { proxy_pass http://127.0.0.1:8080/; {{settings}} }
        }
        """;

    /// <summary>Runs a block with the addresses of the guide, which are replaced. Skips the test if nginx is missing.</summary>
    public static async Task<Nginx> StartAsync(string block, Uri node)
    {
        Skip.IfNot(File.Exists(Program), $"{Program} is missing: apt-get install nginx");
        var (nginx, lines) = (new Nginx(block, node), new List<string>());
        while (await nginx._process.StandardError.ReadLineAsync() is { } line)
        {
            // nginx logs its version when its ports are open.
            if (line.Contains(": nginx/", StringComparison.Ordinal))
                return nginx;
            lines.Add(line);
        }

        await nginx.DisposeAsync();
        throw new InvalidOperationException(string.Join('\n', lines));
    }

    public async ValueTask DisposeAsync()
    {
        _process.Kill();
        await _process.WaitForExitAsync();
        _process.Dispose();
        Directory.Delete(Folder, recursive: true);
    }
}
