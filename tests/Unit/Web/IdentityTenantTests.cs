using System.Security.Claims;
using Microsoft.AspNetCore.Authentication;
using Microsoft.AspNetCore.Authentication.BearerToken;
using Microsoft.AspNetCore.Authentication.Cookies;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Identity;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using RaftKv.Hosting;
using RaftKv.Identity;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Web.TestUser;

namespace RaftKv.Tests.Unit.Web;

/// <summary>Users in the current tenant. The tenant "copy" is restored from "acme", so their users have equal ids and security stamps.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class IdentityTenantTests
{
    private const string Password = "Pass-w0rd";

    private static readonly object Ada = new { email = "ada", password = Password };

    [Fact]
    public async Task A_rollback_and_a_drop_cover_the_users_and_roles_of_one_customer()
    {
        await using var site = await Site.StartAsync();
        var node = site.Cluster.Nodes[0].Node;
        using var backup = new MemoryStream();
        await node.BackupAsync(backup, new() { Tenants = ["acme"] });
        foreach (var customer in new[] { "acme", "copy" })
        {
            await Succeeds(site.UsersOf(customer).CreateAsync(Named("bob")));
            await Succeeds(site.Service.Get<RoleManager<RaftKvRole>>(customer).CreateAsync(new() { Id = "1", Name = "admin" }));
        }

        backup.Position = 0;
        await node.RestoreAsync(backup, new() { Tenants = ["acme"], Replace = true });
        Assert.Null(await site.UsersOf("acme").FindByNameAsync("bob"));
        Assert.False(await site.Service.Get<RoleManager<RaftKvRole>>("acme").RoleExistsAsync("admin"));
        Assert.NotNull(await site.UsersOf("copy").FindByNameAsync("bob"));
        await node.Tenants.DropAsync("copy");
        Assert.Equal(404, (await site.SendAsync("/copy/login", Ada)).Status);
        Assert.Equal(404, (await site.SendAsync("/default/login", Ada)).Status);
        Assert.Equal(0, await site.Cluster.Tenant.CountAsync(KeyRange.All));
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    [InlineData(true, true)]
    public async Task A_cookie_and_an_access_token_are_valid_only_at_their_customer(bool prefersUser, bool checksStamps)
    {
        await using var site = await Site.StartAsync(prefersUser, checksStamps);
        foreach (var login in new[] { await site.CookieAsync("acme"), await site.BearerAsync("acme") })
        {
            Assert.Equal("ada at acme", await site.WhoAsync("/acme", login));
            Assert.Equal("nobody at copy", await site.WhoAsync("/copy", login));
            Assert.Equal(401, (await site.SendAsync("/copy/manage/info", null, login)).Status);
            Assert.Equal(prefersUser ? "ada at acme" : "404", await site.WhoAsync("", login));
        }

        var second = await site.SendAsync("/copy/login?useCookies=true", Ada, await site.CookieAsync("acme"));
        Assert.Equal("ada at copy", await site.WhoAsync("/copy", CookiesOf(second)));
    }

    [Fact]
    public async Task Refresh_reset_and_confirmation_tokens_and_codes_are_valid_only_at_their_customer()
    {
        await using var site = await Site.StartAsync();
        var refresh = new { refreshToken = (await site.SendAsync("/acme/login", Ada))["refreshToken"] };
        Assert.Equal(401, (await site.SendAsync("/copy/refresh", refresh)).Status);
        var renewed = ("Authorization", $"Bearer {(await site.SendAsync("/acme/refresh", refresh))["accessToken"]}");
        Assert.Equal(("ada at acme", "nobody at copy"), (await site.WhoAsync("/acme", renewed), await site.WhoAsync("/copy", renewed)));

        var (acme, copy) = (site.UsersOf("acme"), site.UsersOf("copy"));
        var (ada, twin) = ((await acme.FindByIdAsync("ada"))!, (await copy.FindByIdAsync("ada"))!);
        Assert.Equal(ada.SecurityStamp, twin.SecurityStamp);
        var (reset, confirmation) = (await acme.GeneratePasswordResetTokenAsync(ada), await acme.GenerateEmailConfirmationTokenAsync(ada));
        var code = await acme.GenerateTwoFactorTokenAsync(ada, "Email");
        Assert.Equal("InvalidToken", await ErrorsOf(copy.ResetPasswordAsync(twin, reset, "New-w0rd")));
        Assert.Equal("InvalidToken", await ErrorsOf(copy.ConfirmEmailAsync(twin, confirmation)));
        Assert.False(await copy.VerifyTwoFactorTokenAsync(twin, "Email", code));
        Assert.True(await acme.VerifyTwoFactorTokenAsync(ada, "Email", code));
        await Succeeds(acme.ConfirmEmailAsync(ada, confirmation));
        await Succeeds(acme.ResetPasswordAsync(ada, reset, "New-w0rd"));
    }

    [Fact]
    public async Task The_cookies_of_two_factors_and_of_an_external_login_are_valid_only_at_their_customer()
    {
        await using var site = await Site.StartAsync();
        var remembered = CookiesOf(await site.SendAsync("/acme/remember"));
        foreach (var users in new[] { site.UsersOf("acme"), site.UsersOf("copy") })
            await Succeeds(users.UpdateAsync(WithTwoFactors((await users.FindByIdAsync("ada"))!)));
        Assert.Equal("RequiresTwoFactor", (await site.SendAsync("/copy/login", Ada, remembered))["detail"]);
        Assert.Equal(200, (await site.SendAsync("/acme/login", Ada, remembered)).Status);

        var halfway = CookiesOf(await site.SendAsync("/acme/login?useCookies=true", Ada));
        Assert.Equal("Failed", (await site.SendAsync("/copy/second-step", null, halfway)).Body);
        Assert.Equal("Succeeded", (await site.SendAsync("/acme/second-step", null, halfway)).Body);

        var external = CookiesOf(await site.SendAsync("/acme/callback"));
        Assert.Equal("False", (await site.SendAsync("/copy/external", null, external)).Body);
        Assert.Equal("True", (await site.SendAsync("/acme/external", null, external)).Body);
        Assert.Equal("True", (await site.SendAsync("/acme/external", null, CookiesOf(await site.SendAsync("/callback")))).Body);

        static TestUser WithTwoFactors(TestUser user)
        {
            (user.TwoFactorEnabled, user.AuthenticatorKey, user.RecoveryCodes) = (true, "AAAA", ["code"]);
            return user;
        }
    }

    [Fact]
    public async Task An_expired_or_revoked_login_does_not_give_its_request_a_tenant()
    {
        await using var site = await Site.StartAsync(prefersUser: true, checksStamps: true);
        var (cookie, bearer) = (await site.CookieAsync("acme"), await site.BearerAsync("acme"));
        site.Time.Now += TimeSpan.FromDays(1);
        Assert.Equal(("ada at acme", "404"), (await site.WhoAsync("", cookie), await site.WhoAsync("", bearer)));
        site.Time.Now += TimeSpan.FromDays(30);
        Assert.Equal("404", await site.WhoAsync("", cookie));

        cookie = await site.CookieAsync("acme");
        var users = site.UsersOf("acme");
        await Succeeds(users.UpdateSecurityStampAsync((await users.FindByIdAsync("ada"))!));
        Assert.Equal("404", await site.WhoAsync("", cookie));
    }

    [Fact]
    public async Task A_claim_that_names_another_customer_ends_the_login()
    {
        await using var site = await Site.StartAsync(prefersUser: true, checksStamps: true);
        var (cookie, users) = (await site.CookieAsync("acme"), site.UsersOf("acme"));
        await Succeeds(users.AddClaimAsync((await users.FindByIdAsync("ada"))!, new("customer", "copy")));
        Assert.Equal(("404", "404"), (await site.WhoAsync("", cookie), await site.WhoAsync("", await site.BearerAsync("acme"))));
    }

    [Fact]
    public async Task A_request_does_not_accept_the_logins_of_two_customers()
    {
        await using var site = await Site.StartAsync(prefersUser: true);
        Assert.Equal("True True", (await site.SendAsync("/both", null, await site.CookieAsync("acme"), await site.BearerAsync("acme"))).Body);
        Assert.Equal("True False", (await site.SendAsync("/both", null, await site.CookieAsync("copy"), await site.BearerAsync("acme"))).Body);
    }

    [Theory]
    [InlineData("/acme")]
    [InlineData("")]
    public async Task A_cookie_does_not_give_its_tenant_to_the_user_of_another_scheme(string path)
    {
        await using var site = await Site.StartAsync(prefersUser: true, checksStamps: true);
        var cookie = await site.CookieAsync("acme");
        Assert.Equal("acme", (await site.SendAsync($"{path}/orders?token=acme", null, cookie)).Body);
        Assert.Equal(403, (await site.SendAsync($"{path}/orders?token=copy", null, cookie)).Status);
        Assert.Equal(403, (await site.SendAsync($"{path}/orders?token=copy&early=1", null, cookie)).Status);
        site.Time.Now += TimeSpan.FromDays(30);
        Assert.Equal("copy", (await site.SendAsync($"{path}/orders?token=copy", null, cookie)).Body);
        Assert.Equal(403, (await site.SendAsync("/acme/orders?token=copy&early=1")).Status);
    }

    [Theory]
    [InlineData("acme", true)]
    [InlineData("copy", false)]
    public async Task No_policy_admits_the_merged_users_of_two_customers(string second, bool isAdmitted)
    {
        await using var site = await Site.StartAsync(prefersUser: true);
        var claim = new IdentityOptions().ClaimsIdentity.SecurityStampClaimType;
        var user = new ClaimsPrincipal(new[] { "acme", second }.Select(tenant => new ClaimsIdentity([new(claim, $"stamp@{tenant}")], "test")));
        var policy = new AuthorizationPolicyBuilder().RequireAuthenticatedUser().Build();
        Assert.Equal(isAdmitted, (await site.Service.Get<IAuthorizationService>().AuthorizeAsync(user, policy)).Succeeded);
    }

    [Fact]
    public async Task The_cookie_of_a_dropped_tenant_is_deleted()
    {
        await using var site = await Site.StartAsync(prefersUser: true, checksStamps: true);
        var cookie = await site.CookieAsync("acme");
        await site.Cluster.Nodes[0].Node.Tenants.DropAsync("acme");
        var answer = await site.SendAsync("/home", null, cookie);
        Assert.Equal("nobody", answer.Body);
        Assert.Equal($".AspNetCore.{IdentityConstants.ApplicationScheme}=", CookiesOf(answer).Item2);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_login_outlasts_a_new_stamp_and_a_restore_but_is_not_valid_at_a_later_customer_with_its_name(bool isCookie)
    {
        await using var site = await Site.StartAsync();
        var (node, login) = (site.Cluster.Nodes[0].Node, await (isCookie ? site.CookieAsync("acme") : site.BearerAsync("acme")));
        using var backup = new MemoryStream();
        await node.BackupAsync(backup, new() { Tenants = ["acme"] });
        var users = site.UsersOf("acme");
        await Succeeds(users.UpdateSecurityStampAsync((await users.FindByIdAsync("ada"))!));
        Assert.Equal(200, (await site.SendAsync("/acme/private", null, login)).Status);
        backup.Position = 0;
        await node.RestoreAsync(backup, new() { Tenants = ["acme"], Replace = true });
        Assert.Equal(200, (await site.SendAsync("/acme/private", null, login)).Status);
        await node.Tenants.DropAsync("acme");
        backup.Position = 0;
        await node.RestoreAsync(backup, new() { Tenants = ["acme"] });
        Assert.Equal(200, (await site.SendAsync("/acme/private", null, login)).Status);

        await node.Tenants.DropAsync("acme");
        Assert.NotEqual(200, (await site.SendAsync("/acme/private", null, login)).Status);
        await node.Tenants.CreateAsync("acme");
        var answer = await site.SendAsync("/acme/private", null, login);
        Assert.Equal(403, answer.Status);
        Assert.Equal(isCookie, answer.Headers.SetCookie.Count > 0);

        await Succeeds(site.UsersOf("acme").CreateAsync(Seeded(), Password));
        Assert.Equal(403, (await site.SendAsync("/acme/private", null, login)).Status);
        Assert.Equal(200, (await site.SendAsync("/acme/private", null, await site.BearerAsync("acme"))).Status);
    }

    [Fact]
    public async Task A_later_customer_with_the_same_name_has_another_unique_name()
    {
        await using var site = await Site.StartAsync();
        var (tenants, former) = (site.Cluster.Nodes[0].Node.Tenants, site.Service.Get<CurrentTenant>("acme"));
        var name = await former.GetUniqueNameAsync();
        Assert.StartsWith("acme@", name, StringComparison.Ordinal);
        Assert.Equal(name, await new CurrentTenant { Name = "acme", Tenant = tenants.Open("acme") }.GetUniqueNameAsync());
        await tenants.DropAsync("acme");
        await tenants.CreateAsync("acme");
        Assert.Equal(name, await former.GetUniqueNameAsync());
        Assert.NotEqual(name, await site.Service.Get<CurrentTenant>("acme").GetUniqueNameAsync());
    }

    [Fact]
    public async Task A_scheme_of_the_application_is_bound_only_for_the_users_of_a_customer()
    {
        await using var site = await Site.StartAsync();
        var (user, staff) = (CookiesOf(await site.SendAsync("/copy/own-login/acme")), CookiesOf(await site.SendAsync("/copy/staff-login")));
        Assert.Equal("True", (await site.SendAsync("/acme/own", null, user)).Body);
        Assert.Equal("False", (await site.SendAsync("/copy/own", null, user)).Body);
        Assert.Equal("True", (await site.SendAsync("/acme/own", null, staff)).Body);
    }

    [Fact]
    public async Task A_login_from_the_shared_stores_is_valid_at_no_customer()
    {
        await using var cluster = await TestCluster.StartAsync();
        await using var shared = await MemoryService.StartAsync(
            cluster.Nodes[0], services => AddIdentity(services).AddRaftKvStores(Json), app => app.MapIdentityApi<TestUser>());
        await Succeeds(shared.Get<UserManager<TestUser>>().CreateAsync(Named("ada"), Password));
        var cookie = CookiesOf(await shared.SendAsync("/login?useCookies=true", Ada));
        await using var site = await Site.StartAsync();
        Assert.Equal("nobody at acme", await site.WhoAsync("/acme", cookie));
    }

    private static TestUser Seeded() => new() { Id = "ada", UserName = "ada", Email = "ada@example.com", SecurityStamp = "seed" };

    private static (string, string) CookiesOf(MemoryService.Answer answer)
    {
        Assert.NotEmpty(answer.Headers.SetCookie.ToArray());
        return ("Cookie", string.Join("; ", answer.Headers.SetCookie.Select(cookie => cookie!.Split(';')[0])));
    }

    private sealed record Site(TestCluster Cluster, MemoryService Service, ManualTime Time) : IAsyncDisposable
    {
        private const string Own = "own", Token = "token";

        public static async Task<Site> StartAsync(bool prefersUser = false, bool checksStamps = false)
        {
            var (cluster, time) = (await TestCluster.StartAsync(), new ManualTime());
            var site = new Site(cluster, await MemoryService.StartAsync(cluster.Nodes[0], Configure, Map), time);
            var node = cluster.Nodes[0].Node;
            await node.Tenants.CreateAsync("acme");
            await Succeeds(site.UsersOf("acme").CreateAsync(Seeded(), Password));
            using var backup = new MemoryStream();
            await node.BackupAsync(backup, new() { Tenants = ["acme"] });
            backup.Position = 0;
            await node.RestoreAsync(backup, new() { Tenants = ["acme"], As = "copy" });
            return site;

            void Configure(IServiceCollection services)
            {
                AddIdentity(services).AddRaftKvTenantStores(Json).AddClaimsPrincipalFactory<CustomerClaims>();
                services.AddAuthentication().AddCookie(Own).AddBearerToken(Token, o => o.Events.OnMessageReceived = context =>
                {
                    // Stands for the application's JWT.
                    context.Principal = new(new ClaimsIdentity([new("customer", context.Request.Query[Token].ToString())], Token));
                    context.Success();
                    return Task.CompletedTask;
                });
                services.ConfigureAll<CookieAuthenticationOptions>(o => o.TimeProvider = time)
                    .ConfigureAll<BearerTokenOptions>(o => o.TimeProvider = time)
                    .Configure<SecurityStampValidatorOptions>(o =>
                        (o.TimeProvider, o.ValidationInterval) = (time, TimeSpan.FromDays(checksStamps ? -1 : 1)));
                services.AddTenantResolver(scope => scope.GetRequiredService<IHttpContextAccessor>().HttpContext is { } http
                    ? (prefersUser ? http.User.FindFirstValue("customer") : null) ?? http.GetRouteValue("customer") as string : null);
            }
        }

        public UserManager<TestUser> UsersOf(string customer) => Service.Get<UserManager<TestUser>>(customer);

        public Task<MemoryService.Answer> SendAsync(string target, object? body = null, params (string, string)[] headers) =>
            Service.SendAsync(target, body, headers);

        public async Task<(string, string)> CookieAsync(string customer) => CookiesOf(await SendAsync($"/{customer}/login?useCookies=true", Ada));

        public async Task<(string, string)> BearerAsync(string customer) =>
            ("Authorization", $"Bearer {(await SendAsync($"/{customer}/login", Ada))["accessToken"]}");

        /// <summary>Returns the user and the tenant of a request that needs no authorization, or its status.</summary>
        public async Task<string> WhoAsync(string path, (string, string) login) =>
            await SendAsync($"{path}/who", null, login) is var answer && answer.Status == 200 ? answer.Body : $"{answer.Status}";

        public async ValueTask DisposeAsync()
        {
            await Service.DisposeAsync();
            await Cluster.DisposeAsync();
        }

        private static void Map(WebApplication app)
        {
            app.UseAuthentication().Use((http, next) =>
            {
                if (http.Request.Query.ContainsKey("early"))
                    http.RequestServices.GetRequiredService<CurrentTenant>();
                return next(http);
            }).UseAuthorization();
            app.MapGet("/home", (ClaimsPrincipal user) => user.Identity?.Name ?? "nobody");
            var (customer, stranger) = (app.MapGroup("/{customer}"), new ClaimsPrincipal(new ClaimsIdentity([new("id", "42")], "north")));
            customer.MapIdentityApi<TestUser>();
            foreach (var routes in new[] { app.MapGroup(""), customer })
            {
                routes.MapGet("/who", (ClaimsPrincipal user, CurrentTenant tenant) => $"{user.Identity?.Name ?? "nobody"} at {tenant.Name}");
                routes.MapGet("/orders", (CurrentTenant tenant) => tenant.Name)
                    .RequireAuthorization(new AuthorizeAttribute { AuthenticationSchemes = Token });
                routes.MapGet("/callback", () => Results.SignIn(stranger, null, IdentityConstants.ExternalScheme));
            }

            customer.MapGet("/private", () => "private").RequireAuthorization();
            customer.MapGet("/external", (ClaimsPrincipal _, HttpContext http) => AcceptsAsync(http, IdentityConstants.ExternalScheme));
            customer.MapGet("/own", (ClaimsPrincipal _, HttpContext http) => AcceptsAsync(http, Own));
            app.MapGet("/both", async (ClaimsPrincipal _, HttpContext http) =>
                $"{await AcceptsAsync(http, IdentityConstants.BearerScheme)} {await AcceptsAsync(http, IdentityConstants.ApplicationScheme)}");
            customer.MapGet("/remember", async (SignInManager<TestUser> logins) =>
                await logins.RememberTwoFactorClientAsync((await logins.UserManager.FindByIdAsync("ada"))!));
            customer.MapGet("/second-step", async (SignInManager<TestUser> logins) => $"{await logins.TwoFactorRecoveryCodeSignInAsync("code")}");
            customer.MapGet("/staff-login", () => Results.SignIn(stranger, null, Own));
            customer.MapGet("/own-login/{origin}", async (string origin) =>
            {
                await using var scope = app.Services.CreateTenantScope(origin);
                var logins = scope.ServiceProvider.GetRequiredService<SignInManager<TestUser>>();
                return Results.SignIn(await logins.CreateUserPrincipalAsync((await logins.UserManager.FindByIdAsync("ada"))!), null, Own);
            });
        }

        private static async Task<string> AcceptsAsync(HttpContext http, string scheme) => $"{(await http.AuthenticateAsync(scheme)).Succeeded}";
    }

    /// <summary>Adds the customer after the user's own claims.</summary>
    private sealed class CustomerClaims(UserManager<TestUser> users, IOptions<IdentityOptions> options, CurrentTenant tenant)
        : UserClaimsPrincipalFactory<TestUser>(users, options)
    {
        protected override async Task<ClaimsIdentity> GenerateClaimsAsync(TestUser user)
        {
            var identity = await base.GenerateClaimsAsync(user);
            identity.AddClaim(new("customer", tenant.Name));
            return identity;
        }
    }

    private sealed class ManualTime : TimeProvider
    {
        public DateTimeOffset Now { get; set; } = new(2030, 1, 1, 0, 0, 0, TimeSpan.Zero);

        public override DateTimeOffset GetUtcNow() => Now;
    }
}
