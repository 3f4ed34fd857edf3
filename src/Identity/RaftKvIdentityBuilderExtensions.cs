using System.Text.Json.Serialization.Metadata;
using Microsoft.AspNetCore.Identity;
using Microsoft.Extensions.DependencyInjection;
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
        where TUser : RaftKvUser
    {
        ArgumentNullException.ThrowIfNull(users);
        // With the same options, a later type of roles from the users' context can read the stored roles.
        return builder.AddRaftKvStores(users, new RoleJson(new(users.Options)).RaftKvRole, tenant, configure);
    }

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
        ArgumentNullException.ThrowIfNull(builder);
        ArgumentNullException.ThrowIfNull(users);
        ArgumentNullException.ThrowIfNull(roles);
        if (builder.UserType != typeof(TUser))
            throw new ArgumentException($"Identity has users of the type {builder.UserType.Name}, not {typeof(TUser).Name}.", nameof(users));
        if (builder.RoleType is { } roleType && roleType != typeof(TRole))
            throw new ArgumentException($"Identity has roles of the type {roleType.Name}, not {typeof(TRole).Name}.", nameof(roles));

        var name = tenant ?? DefaultTenant;
        var email = new EmailOption();
        builder.Services
            .AddRaftKvRecords("identity/user/", users, set =>
            {
                UserStore<TUser, TRole>.Declare(set, () => email.IsUnique);
                configure?.Invoke(set);
                set.ForTenants(name.Equals);
            })
            .AddRaftKvRecords("identity/role/", roles, set => RoleStore<TRole>.Declare(set.ForTenants(name.Equals)))
            .AddHostedService(email.Read)
            .AddScoped<IUserStore<TUser>>(services =>
                new UserStore<TUser, TRole>(Open(services, name), ErrorsOf(services), email.OptionsOf(services)))
            .AddScoped<IRoleStore<TRole>>(services => new RoleStore<TRole>(Open(services, name), ErrorsOf(services)));
        return builder;
    }

    private static IdentityErrorDescriber ErrorsOf(IServiceProvider services) => services.GetRequiredService<IdentityErrorDescriber>();

    private static Tenant Open(IServiceProvider services, string name) => name == DefaultTenant
        ? services.GetRequiredService<Tenant>()
        : services.GetKeyedService<Tenant>(name)
            ?? throw new InvalidOperationException($"The tenant '{name}' of the users is not registered: call AddTenant(\"{name}\").");
}
