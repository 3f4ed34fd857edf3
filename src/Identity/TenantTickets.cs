using Microsoft.AspNetCore.Authentication;
using Microsoft.AspNetCore.Authentication.BearerToken;
using Microsoft.AspNetCore.Authentication.Cookies;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Identity;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Identity;

/// <summary>Binds Identity's cookies, access tokens and refresh tokens to their tenant. See docs/inside/users.md.</summary>
/// <remarks>
/// It changes the options as their validator, because validators run last. So no later registration of the application removes the binding.
/// Invariant: a request accepts only the tickets of its <see cref="CurrentTenant"/> (<c>IdentityTenantTests</c>).
/// </remarks>
internal sealed class TenantTickets(IHttpContextAccessor requests, IOptions<IdentityOptions> identity)
    : IValidateOptions<CookieAuthenticationOptions>, IValidateOptions<BearerTokenOptions>
{
    /// <summary>Name of the ticket's property. Issued tickets have it, so it never changes.</summary>
    private const string TenantProperty = "RaftKv.Tenant";

    public ValidateOptionsResult Validate(string? name, CookieAuthenticationOptions options)
    {
        if (options.TicketDataFormat is { } format)
            options.TicketDataFormat = new Format(this, format, name, isFinal: _ => false);
        if (options.Events is { OnValidatePrincipal: var validate } events)
            events.OnValidatePrincipal = context => ValidateAsync(context, validate);
        return ValidateOptionsResult.Success;
    }

    public ValidateOptionsResult Validate(string? name, BearerTokenOptions options)
    {
        var time = options.TimeProvider ?? TimeProvider.System;
        options.BearerTokenProtector =
            new Format(this, options.BearerTokenProtector, name, isFinal: ticket => ticket.Properties.ExpiresUtc > time.GetUtcNow());
        options.RefreshTokenProtector = new Format(this, options.RefreshTokenProtector, name, isFinal: _ => false);
        return ValidateOptionsResult.Success;
    }

    private static async Task ValidateAsync(CookieValidatePrincipalContext context, Func<CookieValidatePrincipalContext, Task> validate)
    {
        var (http, tenant) = (context.HttpContext, context.Properties.GetString(TenantProperty));
        try
        {
            if (tenant is not null && validate == SecurityStampValidator.ValidatePrincipalAsync && !RequestTenant.IsDecided(http))
            {
                // The request's own services would keep the tenant, before the request has its user.
                await using var scope = http.RequestServices.CreateTenantScope(tenant);
                await scope.ServiceProvider.GetRequiredService<ISecurityStampValidator>().ValidateAsync(context);
            }
            else
            {
                await validate(context);
            }
        }
        catch (UnknownTenantException e) when (tenant is not null && !e.IsOfScope)
        {
            // The tenant was dropped.
            context.RejectPrincipal();
            await http.SignOutAsync(context.Scheme.Name);
        }

        // The check can have replaced the claims.
        if (tenant is not null && context.Principal is { } user && !RequestTenant.TryAdmit(http, tenant, user))
            context.RejectPrincipal();
    }

    private static bool NeedsTenant(string? scheme) => scheme == IdentityConstants.ApplicationScheme || scheme == IdentityConstants.BearerScheme
        || scheme == IdentityConstants.TwoFactorUserIdScheme || scheme == IdentityConstants.TwoFactorRememberMeScheme;

    private AuthenticationTicket Bind(AuthenticationTicket ticket, string? scheme)
    {
        var http = requests.HttpContext;
        // The callback of an external provider can have one address for all customers.
        var tenant = TenantStamps.FindOrigins(ticket.Principal, identity.Value).FirstOrDefault()
            ?? (NeedsTenant(scheme) ? http?.RequestServices.GetRequiredService<CurrentTenant>().Name
                : scheme == IdentityConstants.ExternalScheme && http is not null ? RequestTenant.Find(http) : null);
        var properties = ticket.Properties.Clone();
        properties.SetString(TenantProperty, tenant);
        return new(ticket.Principal, properties, ticket.AuthenticationScheme);
    }

    private bool Accepts(AuthenticationTicket ticket, string? scheme, bool isFinal) =>
        ticket.Properties.GetString(TenantProperty) is not { } tenant ? !NeedsTenant(scheme)
        : requests.HttpContext is { } http
            && (isFinal ? RequestTenant.TryAdmit(http, tenant, ticket.Principal) : RequestTenant.WouldBe(http, tenant, ticket.Principal));

    /// <summary>Stores the tenant in a ticket, and reads the ticket of another tenant as an invalid one.</summary>
    /// <param name="tickets">The owner.</param>
    /// <param name="inner">The format that encrypts.</param>
    /// <param name="scheme">Name of the authentication scheme.</param>
    /// <param name="isFinal">True for a ticket that no later check refuses.</param>
    private sealed class Format(
        TenantTickets tickets, ISecureDataFormat<AuthenticationTicket> inner, string? scheme, Func<AuthenticationTicket, bool> isFinal)
        : ISecureDataFormat<AuthenticationTicket>
    {
        public string Protect(AuthenticationTicket data) => inner.Protect(tickets.Bind(data, scheme));

        public string Protect(AuthenticationTicket data, string? purpose) => inner.Protect(tickets.Bind(data, scheme), purpose);

        public AuthenticationTicket? Unprotect(string? protectedText) => Check(inner.Unprotect(protectedText));

        public AuthenticationTicket? Unprotect(string? protectedText, string? purpose) => Check(inner.Unprotect(protectedText, purpose));

        private AuthenticationTicket? Check(AuthenticationTicket? ticket) =>
            ticket is not null && tickets.Accepts(ticket, scheme, isFinal(ticket)) ? ticket : null;
    }
}
