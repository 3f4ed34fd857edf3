using System.Text.Json.Serialization.Metadata;
using Microsoft.AspNetCore.Authentication.BearerToken;
using Microsoft.AspNetCore.Authentication.Cookies;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.Identity;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;

namespace RaftKv.Identity;

/// <summary>Stores the users and roles of ASP.NET Core Identity in RaftKv.</summary>
public static class RaftKvIdentityBuilderExtensions
{
    private const string DefaultTenant = "default";

    /// <summary>Adds the stores for users of your type, and for roles of the type <see cref="RaftKvRole"/>.</summary>
    /// <remarks>
    /// The users are the record set <c>identity/user/</c>, and the roles <c>identity/role/</c>. <see cref="Tenant.Records{T}()"/> opens them
    /// for lists and counts. A manager's failed result means that nothing was changed; an outage throws a <see cref="RaftKvException"/>.
    /// </remarks>
    /// <param name="builder">Result of <c>AddIdentityCore</c>, <c>AddIdentity</c> or <c>AddIdentityApiEndpoints</c>.</param>
    /// <param name="users">Type of the users, from a <c>JsonSerializerContext</c>. Its options also apply to the roles.</param>
    /// <param name="tenant">Name of a tenant that <c>AddTenant</c> registers. Null for the default tenant.</param>
    /// <param name="configure">Declares further indexes and rewrites of the users.</param>
    /// <exception cref="ArgumentException">The builder has another type of users or roles, or the stores were added before.</exception>
    public static IdentityBuilder AddRaftKvStores<TUser>(
        this IdentityBuilder builder, JsonTypeInfo<TUser> users, string? tenant = null, Action<RecordSetBuilder<TUser>>? configure = null)
        where TUser : RaftKvUser => builder.AddRaftKvStores(users, RolesFor(users), tenant, configure);

    /// <summary>Adds the stores for users and roles of your types. See the overload without roles.</summary>
    public static IdentityBuilder AddRaftKvStores<TUser, TRole>(
        this IdentityBuilder builder,
        JsonTypeInfo<TUser> users,
        JsonTypeInfo<TRole> roles,
        string? tenant = null,
        Action<RecordSetBuilder<TUser>>? configure = null)
        where TUser : RaftKvUser
        where TRole : RaftKvRole
    {
        var name = tenant ?? DefaultTenant;
        return builder.AddStores(users, roles, services => (Open(services, name), null), set =>
        {
            configure?.Invoke(set);
            set.ForTenants(name.Equals);
        });
    }

    /// <summary>Adds stores that keep the users and roles of each customer in its <see cref="CurrentTenant"/>.</summary>
    /// <remarks>
    /// The application needs <c>AddTenantResolver</c>. Identity's cookies and tokens are valid only in requests of the tenant that has issued
    /// them. Roles have the type <see cref="RaftKvRole"/>. In all else, the stores are those of <c>AddRaftKvStores</c>.
    /// </remarks>
    /// <param name="builder">Result of <c>AddIdentityCore</c>, <c>AddIdentity</c> or <c>AddIdentityApiEndpoints</c>.</param>
    /// <param name="users">Type of the users, from a <c>JsonSerializerContext</c>. Its options also apply to the roles.</param>
    /// <param name="configure">Declares further indexes and rewrites of the users. Its <c>ForTenants</c> also applies to the roles.</param>
    /// <exception cref="ArgumentException">The builder has another type of users or roles, or the stores were added before.</exception>
    public static IdentityBuilder AddRaftKvTenantStores<TUser>(
        this IdentityBuilder builder, JsonTypeInfo<TUser> users, Action<RecordSetBuilder<TUser>>? configure = null)
        where TUser : RaftKvUser => builder.AddRaftKvTenantStores(users, RolesFor(users), configure);

    /// <summary>Adds the stores of each customer, for users and roles of your types. See the overload without roles.</summary>
    public static IdentityBuilder AddRaftKvTenantStores<TUser, TRole>(
        this IdentityBuilder builder, JsonTypeInfo<TUser> users, JsonTypeInfo<TRole> roles, Action<RecordSetBuilder<TUser>>? configure = null)
        where TUser : RaftKvUser
        where TRole : RaftKvRole
    {
        builder.AddStores(users, roles, OpenCurrent, set =>
        {
            set.ForTenants(name => name != DefaultTenant);
            configure?.Invoke(set);
        });
        builder.Services.AddHttpContextAccessor()
            .AddSingleton<IAuthorizationHandler, TenantAuthorization<TUser>>()
            .AddSingleton<ILoginCheck, TenantAuthorization<TUser>>()
            .AddSingleton<IValidateOptions<CookieAuthenticationOptions>, TenantTickets>()
            .AddSingleton<IValidateOptions<BearerTokenOptions>, TenantTickets>();
        return builder;
    }

    private static IdentityBuilder AddStores<TUser, TRole>(
        this IdentityBuilder builder,
        JsonTypeInfo<TUser> users,
        JsonTypeInfo<TRole> roles,
        Func<IServiceProvider, (Tenant Tenant, string? Customer)> open,
        Action<RecordSetBuilder<TUser>> configure)
        where TUser : RaftKvUser
        where TRole : RaftKvRole
    {
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentNullException.ThrowIfNull(users);
        ArgumentNullException.ThrowIfNull(roles);
        if (builder.UserType != typeof(TUser))
            throw new ArgumentException($"Identity has users of the type {builder.UserType.Name}, not {typeof(TUser).Name}.", nameof(users));
        if (builder.RoleType is { } roleType && roleType != typeof(TRole))
            throw new ArgumentException($"Identity has roles of the type {roleType.Name}, not {typeof(TRole).Name}.", nameof(roles));

        var (email, failures, tenants) = (new EmailOption(), new UnstoredFailures(), default(Func<string, bool>));
        builder.Services
            .AddRaftKvRecords(LibraryKeys.Users, users, set =>
            {
                UserStore<TUser, TRole>.Declare(set, () => email.IsUnique);
                configure(set);
                tenants = set.Filter;
            })
            .AddRaftKvRecords("identity/role/", roles, set => RoleStore<TRole>.Declare(set.ForTenants(tenants!)))
            .AddHostedService(email.Read)
            .AddScoped<IUserStore<TUser>>(services =>
            {
                var (tenant, customer) = open(services);
                return new UserStore<TUser, TRole>(tenant, ErrorsOf(services), email.OptionsOf(services), failures) { Customer = customer };
            })
            .AddScoped<IRoleStore<TRole>>(services => new RoleStore<TRole>(open(services).Tenant, ErrorsOf(services)));
        return builder;
    }

    /// <summary>With the users' options, a later type of roles from the users' context can read the stored roles.</summary>
    private static JsonTypeInfo<RaftKvRole> RolesFor(JsonTypeInfo users)
    {
        ArgumentNullException.ThrowIfNull(users);
        return new RoleJson(new(users.Options)).RaftKvRole;
    }

    private static (Tenant, string?) OpenCurrent(IServiceProvider services) => services.GetService<CurrentTenant>() is { } current
        ? (current.Tenant, current.Name)
        : throw new InvalidOperationException("The users of each customer need the service CurrentTenant: call AddTenantResolver.");

    private static IdentityErrorDescriber ErrorsOf(IServiceProvider services) => services.GetRequiredService<IdentityErrorDescriber>();

    private static Tenant Open(IServiceProvider services, string name) => name == DefaultTenant
        ? services.GetRequiredService<Tenant>()
        : services.GetKeyedService<Tenant>(name)
            ?? throw new InvalidOperationException($"The tenant '{name}' of the users is not registered: call AddTenant(\"{name}\").");
}
