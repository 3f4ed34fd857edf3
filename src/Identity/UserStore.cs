using System.Buffers.Text;
using System.Security.Claims;
using Microsoft.AspNetCore.Identity;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;

namespace RaftKv.Identity;

/// <summary>The users. This part has the members that read records.</summary>
/// <remarks>
/// Invariant: no write gives a user the name, login or passkey of another, nor the address if that must be unique (<c>IdentityRaceTests</c>).
/// Invariant: a value that several users have leads to none of them, and keeps none from an update (<c>IdentityDuplicateTests</c>).
/// </remarks>
internal sealed partial class UserStore<TUser, TRole>(
    Tenant tenant, IdentityErrorDescriber errors, IdentityOptions options, UnstoredFailures failures)
    : IdentityRecords<TUser>(tenant, errors), IUserEmailStore<TUser>, IUserLoginStore<TUser>, IUserClaimStore<TUser>, IUserRoleStore<TUser>,
        IUserPasskeyStore<TUser>
    where TUser : RaftKvUser
    where TRole : RaftKvRole
{
    private const int MaxCodesBeyondQuota = 32;

    private readonly RoleStore<TRole> _roles = new(tenant, errors);

    /// <summary>Name of the tenant if each customer has its own users; otherwise null.</summary>
    public string? Customer { get; init; }

    public static void Declare(RecordSetBuilder<TUser> set, Func<bool?> isEmailUnique) => set
        .Index(IndexNames.Name, new IndexOptions { Unique = true }, user => user.NormalizedUserName)
        .IndexWithRule(IndexNames.Email, isEmailUnique, user => user.NormalizedEmail)
        .IndexWithRule(
            IndexNames.Login, () => true, user => user.Logins.Select(login => login.Key), scope: user => user.Logins.Select(login => login.Provider))
        .Index(IndexNames.Claim, user => user.Claims.Select(claim => claim.Value))
        .Index(IndexNames.Membership, user => user.Memberships)
        .IndexWithRule(IndexNames.Passkey, () => true, user => user.Passkeys.Select(passkey => passkey.Id));

    /// <exception cref="InvalidOperationException">Several users have the address, and the options allow that.</exception>
    public Task<TUser?> FindByEmailAsync(string normalizedEmail, CancellationToken cancellationToken) =>
        FindOnlyAsync(IndexNames.Email, normalizedEmail, _ => true, cancellationToken);

    public Task<TUser?> FindByLoginAsync(string loginProvider, string providerKey, CancellationToken cancellationToken) =>
        FindOnlyAsync(IndexNames.Login, providerKey, user => HasLogin(user, loginProvider, providerKey), cancellationToken);

    public Task<TUser?> FindByPasskeyIdAsync(byte[] credentialId, CancellationToken cancellationToken) =>
        FindOnlyAsync(IndexNames.Passkey, Base64Url.EncodeToString(credentialId), _ => true, cancellationToken);

    /// <summary>Returns null if another user has the id too. The framework's login finds the user by id, and then calls this method.</summary>
    public async Task<UserPasskeyInfo?> FindPasskeyAsync(TUser user, byte[] credentialId, CancellationToken cancellationToken)
    {
        var id = Base64Url.EncodeToString(credentialId);
        if (user.Passkeys.FirstOrDefault(own => own.Id == id) is not { } passkey)
            return null;
        if (!await Scan(IndexNames.Passkey, id, cancellationToken).AnyAsync(other => other.Id != user.Id, cancellationToken))
            return InfoOf(passkey);
        Records.ReportDuplicates(IndexNames.Passkey);
        return null;
    }

    public async Task<IList<TUser>> GetUsersForClaimAsync(Claim claim, CancellationToken cancellationToken) =>
        await Scan(IndexNames.Claim, claim.Value, cancellationToken)
            .Where(user => user.Claims.Any(own => own.Matches(claim))).ToListAsync(cancellationToken);

    public async Task<IList<TUser>> GetUsersInRoleAsync(string roleName, CancellationToken cancellationToken) =>
        await FindMembershipAsync(roleName, cancellationToken) is { } key
            ? await Scan(IndexNames.Membership, key, cancellationToken).ToListAsync(cancellationToken) : [];

    public Task<IList<string>> GetRolesAsync(TUser user, CancellationToken cancellationToken) =>
        _roles.GetNamesAsync(user.Memberships, cancellationToken);

    public async Task<bool> IsInRoleAsync(TUser user, string roleName, CancellationToken cancellationToken) =>
        await FindMembershipAsync(roleName, cancellationToken) is { } key && user.Memberships.Contains(key);

    /// <exception cref="InvalidOperationException">The role does not exist.</exception>
    public async Task AddToRoleAsync(TUser user, string roleName, CancellationToken cancellationToken) => user.Memberships =
    [
        .. user.Memberships,
        await FindMembershipAsync(roleName, cancellationToken) ?? throw new InvalidOperationException($"The role {roleName} does not exist."),
    ];

    public async Task RemoveFromRoleAsync(TUser user, string roleName, CancellationToken cancellationToken)
    {
        var key = await FindMembershipAsync(roleName, cancellationToken);
        user.Memberships = [.. user.Memberships.Where(own => own != key)];
    }

    protected override string IdOf(TUser item) => item.Id;

    protected override string? GetStamp(TUser item) => item.ConcurrencyStamp;

    protected override void SetStamp(TUser item, string? stamp) => item.ConcurrencyStamp = stamp;

    /// <summary>An application can give the first user of each customer the same id and stamp.</summary>
    protected override void Complete(TUser item, TUser? stored)
    {
        if (Customer is not null && stored is null)
            item.SecurityStamp = TenantStamps.Renew(null, $"{Guid.NewGuid():N}");
    }

    protected override IdentityError? DescribeDuplicate(TUser item, string index) => index switch
    {
        IndexNames.Name => Errors.DuplicateUserName(item.UserName!),
        IndexNames.Email => Errors.DuplicateEmail(item.Email!),
        IndexNames.Login => Errors.LoginAlreadyAssociated(),
        IndexNames.Passkey => new() { Code = "DuplicatePasskey", Description = "The passkey is already registered." },
        _ => null,
    };

    protected override (string Name, string? Text)[] TextsOf(TUser item) =>
        [("UserName", item.UserName), ("Email", item.Email), ("PhoneNumber", item.PhoneNumber)];

    /// <summary>True if the record grows only by the short properties that protect its account, or by a change of its type.</summary>
    protected override bool MayExceedQuota(TUser item, TUser stored)
    {
        (stored.AccessFailedCount, stored.LockoutEnabled, stored.LockoutEnd) = (item.AccessFailedCount, item.LockoutEnabled, item.LockoutEnd);
        (stored.ConcurrencyStamp, stored.SecurityStamp, stored.PasswordHash) = (item.ConcurrencyStamp, item.SecurityStamp, item.PasswordHash);
        (stored.TwoFactorEnabled, stored.AuthenticatorKey) = (item.TwoFactorEnabled, item.AuthenticatorKey);
        if (item.RecoveryCodes.Count <= MaxCodesBeyondQuota)
            stored.RecoveryCodes = item.RecoveryCodes;
        return Records.LengthOf(item) <= Records.LengthOf(stored);
    }

    private static bool HasLogin(TUser user, string provider, string key) => user.Logins.Any(login => login.Provider == provider && login.Key == key);

    /// <summary>Returns null if several users match. The framework's validator looks up the address at each update, also at a lockout.</summary>
    private async Task<TUser?> FindOnlyAsync(string index, string? value, Func<TUser, bool> isMatch, CancellationToken cancellationToken)
    {
        var users = await Scan(index, value, cancellationToken).Where(isMatch).Take(2).ToListAsync(cancellationToken);
        if (users.Count < 2)
            return users.FirstOrDefault();
        if (index == IndexNames.Email && !options.User.RequireUniqueEmail)
            throw new InvalidOperationException("Several users have this e-mail address. The option RequireUniqueEmail prevents that.");
        Records.ReportDuplicates(index);
        return null;
    }

    private async Task<string?> FindMembershipAsync(string roleName, CancellationToken cancellationToken) =>
        (await _roles.FindByNameAsync(roleName, cancellationToken))?.MembershipKey;

    /// <summary>Null finds no user. As a range, it would select the users without a value.</summary>
    private IAsyncEnumerable<TUser> Scan(string index, string? value, CancellationToken cancellationToken) => value is null
        ? AsyncEnumerable.Empty<TUser>()
        : Records.ScanAsync(index, IndexRange.Of(value), cancellationToken: cancellationToken).Select(entry => entry.Value);
}
