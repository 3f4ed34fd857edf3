using Microsoft.AspNetCore.DataProtection;
using Microsoft.AspNetCore.Identity;
using RaftKv.Caching;
using RaftKv.Hosting.Tenants;
using RaftKv.Identity;

namespace RaftKv.Samples.Bookings;

/// <summary>Logins with ASP.NET Core Identity. A customer belongs to the account that has created it.</summary>
internal static class Logins
{
    /// <summary>Keeps the accounts in the default tenant, which no customer's route can reach.</summary>
    public static IServiceCollection AddLogins(this IServiceCollection services)
    {
        services.AddIdentityApiEndpoints<Account>().AddRaftKvStores(AccountJson.Default.Account, configure: set => set
            .Index("customer", new() { Unique = true }, account => account.Customers));
        // With shared keys, each instance accepts the tokens of the others.
        services.AddDataProtection().SetApplicationName("bookings").PersistKeysToRaftKv();
        return services.AddAuthorization();
    }

    /// <summary>Call this after the exception handler, because the check of a cookie can read its account.</summary>
    public static void UseLogins(this WebApplication app)
    {
        app.UseAuthentication().UseAuthorization();
        app.MapGroup("/account").MapIdentityApi<Account>();
    }

    /// <summary>Answers as if the customers of other accounts did not exist.</summary>
    public static RouteGroupBuilder RequireOwner(this RouteGroupBuilder routes) => routes.RequireAuthorization().AddEndpointFilter(
        async (call, next) => await AccountsOf(call.HttpContext).GetUserAsync(call.HttpContext.User) is { } account
            && account.Customers.Contains(CustomerOf(call.HttpContext)) ? await next(call) : Results.NotFound());

    /// <summary>Gives the name to the account before the tenant is created, so that its owner can repeat the request after a failure.</summary>
    public static void ReserveCustomer(this RouteHandlerBuilder route) => route.RequireAuthorization().AddEndpointFilter(
        async (call, next) => await TryReserveAsync(call.HttpContext) ?? await next(call));

    /// <summary>Returns null if the account has the name, or else the refusal.</summary>
    private static async Task<IResult?> TryReserveAsync(HttpContext http)
    {
        var (accounts, name) = (AccountsOf(http), CustomerOf(http));
        // The operators' routes would hide those of a customer "raftkv".
        if (!TenantDirectory.IsName(name) || name is "default" or "raftkv")
            return Results.Problem("The name is not allowed.", statusCode: StatusCodes.Status400BadRequest);
        // A tenant can exist without an owner, as a restored copy does.
        var exists = await ExistsAsync(http.RequestServices.GetRequiredService<TenantDirectory>(), name);
        if (await accounts.GetUserAsync(http.User) is not { } account)
            return Results.Unauthorized();
        if (account.Customers.Contains(name))
            return null;
        if (exists)
            return Results.Problem("The name is taken.", statusCode: StatusCodes.Status409Conflict);

        // The unique index refuses the name if another account is quicker.
        account.Customers.Add(name);
        return (await accounts.UpdateAsync(account)).Succeeded
            ? null : Results.Problem("Another request has changed the account.", statusCode: StatusCodes.Status503ServiceUnavailable);
    }

    private static async Task<bool> ExistsAsync(TenantDirectory tenants, string name)
    {
        try
        {
            await tenants.DescribeAsync(name);
            return true;
        }
        catch (UnknownTenantException)
        {
            return false;
        }
    }

    private static UserManager<Account> AccountsOf(HttpContext http) => http.RequestServices.GetRequiredService<UserManager<Account>>();

    private static string CustomerOf(HttpContext http) => (string)http.GetRouteValue("customer")!;
}
